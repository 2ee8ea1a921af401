using Kapell.ApiServer.Http;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Xunit;

namespace Kapell.Kube.Tests.Server;

public sealed class RequestTargetTests
{
    private const string Proxy = "/api/v1/nodes/a/proxy";

    [Theory]
    [InlineData("/a/../b?x", "/a/../b", "/a/../b")]
    [InlineData("/a%2Fb", "/a/b", "/a/b")]
    [InlineData("/a%252Fb", "/a%2Fb", "/a%252Fb")]
    [InlineData("/%C3%9C%20", "/Ü ", "/%C3%9C%20")]
    public void The_path_is_decoded_once_and_forwarded_as_it_was_authorized(string sent, string decoded, string forwarded)
    {
        string path = Read(sent).Request.Path.Value!;
        Assert.Equal((decoded, forwarded), (path, RequestTarget.Escape(path)));
    }

    [Theory]
    [InlineData("")]
    [InlineData("/")]
    [InlineData("/a%2Fb//c/")]
    [InlineData("/a%252Fb")]
    [InlineData("/nodes/a/proxy/x")]
    public void A_proxy_passes_the_rest_of_the_path_with_its_escapes(string rest)
    {
        HttpContext context = Read(Proxy + rest);
        RequestInfo info = RequestInfo.Parse("GET", context.Request.Path.Value!, context.Request.Query);
        Assert.Equal(rest, RequestTarget.AsSent(context, info.Subpath));
    }

    private static DefaultHttpContext Read(string target)
    {
        DefaultHttpContext context = new();
        context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget = target;
        context.Request.Path = PathString.FromUriComponent(target.Split('?')[0]);
        RequestTarget.Reread(context);
        return context;
    }
}

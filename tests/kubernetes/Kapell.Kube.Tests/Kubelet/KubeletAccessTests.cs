using System.Net;
using System.Text;
using System.Text.Json;
using Kapell.Client;
using Kapell.Component.Access;
using Kapell.Kube.Tests.Client;
using Kapell.Kubelet;
using Kapell.Kubelet.Server;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests authentication and authorization on the kubelet's port.</summary>
public sealed class KubeletAccessTests
{
    private static readonly KubeletOptions Options = new() { NodeName = "n1", RootDir = "", PodLogsDir = "", RuntimeEndpoint = "" };
    private readonly SteppedClock _clock = new();
    private readonly List<string> _asked = [];
    private string _allowed = "";

    /// <summary>The expected value lists the subresources that grant access; permission for any one is enough.</summary>
    /// <remarks>Kubernetes: pkg/kubelet/server/auth.go</remarks>
    [Theory]
    [InlineData("/stats/summary", "stats")]
    [InlineData("/metrics", "metrics")]
    [InlineData("/metrics/cadvisor", "metrics")]
    [InlineData("/logs/", "log")]
    [InlineData("/pods", "pods proxy")]
    [InlineData("/runningpods/", "pods proxy")]
    [InlineData("/healthz", "healthz proxy")]
    [InlineData("/configz", "configz proxy")]
    [InlineData("/exec/default/web/a", "proxy")]
    [InlineData("/containerLogs/default/web/a", "proxy")]
    [InlineData("/metricsandmore", "proxy")]
    public void Each_path_maps_to_its_subresources(string path, string expected) =>
    Assert.Equal(expected, string.Join(' ', KubeletAuthorizer.SubresourcesOf(path)));

    [Theory]
    [InlineData("pods", "/pods", null)]
    [InlineData("proxy", "/pods", null)]
    [InlineData("proxy", "/metrics", "Forbidden (user=me, verb=get, resource=nodes, subresource(s)=[metrics])")]
    [InlineData("", "/pods", "Forbidden (user=me, verb=get, resource=nodes, subresource(s)=[pods proxy])")]
    public async Task Permission_for_any_of_the_subresources_grants_access(string allowed, string path, string? refusal)
    {
        _allowed = allowed;
        using KubeClient client = Client();
        KubeletAuthorizer authorizer = new(client, Options, _clock);
        Assert.Equal(refusal, await authorizer.RefusalAsync(new ClientIdentity("me", []), "GET", path,
            TestContext.Current.CancellationToken));
    }

    [Fact]
    public async Task A_token_is_reviewed_by_the_api_server_and_the_answer_kept_for_two_minutes()
    {
        using KubeClient client = Client();
        TokenAuthenticator authenticator = new(client, anonymous: true, _clock);
        Task<ClientIdentity?> Find(string header) => authenticator.FindAsync(null, header, TestContext.Current.CancellationToken);
        ClientIdentity prometheus = (await Find("Bearer good"))!;
        Assert.Equal(("system:serviceaccount:m:p", "u7"), (prometheus.User, prometheus.Uid));
        Assert.Equal("a system:authenticated", string.Join(' ', prometheus.Groups));
        Assert.Equal("web", prometheus.Extra.Items("pod").Single().GetString());
        Assert.Null(await Find("Bearer bad")); // a bad token does not fall back to anonymous
        Assert.Equal("system:anonymous", (await Find(""))!.User);
        await Find("Bearer good");
        Assert.Equal(2, _asked.Count);
        _clock.Advance(TimeSpan.FromMinutes(3));
        await Find("Bearer good");
        Assert.Equal(3, _asked.Count);
    }

    private KubeClient Client() => new(new RestConfig { Server = new Uri("http://127.0.0.1:1") }, new FakeServer((request, body) =>
    {
        _asked.Add(request.RequestUri!.AbsolutePath);
        JsonElement spec = JsonElement.Parse(body).Get("spec");
        string status = request.RequestUri.AbsolutePath.EndsWith("/tokenreviews", StringComparison.Ordinal)
            ? spec.Text("token") == "good"
                ? """{"authenticated":true,"user":{"username":"system:serviceaccount:m:p","uid":"u7","groups":["a"],"extra":{"pod":["web"]}}}"""
                : """{"error":"unknown"}"""
            : $$"""{"allowed":{{(spec.Get("resourceAttributes").Text("subresource") == _allowed ? "true" : "false")}}}""";
        return new HttpResponseMessage(
            HttpStatusCode.Created) { Content = new StringContent($$"""{"metadata":{},"status":{{status}}}""", Encoding.UTF8,
                "application/json") };
    }), _clock);
}

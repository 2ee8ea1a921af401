using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests Accept headers that ask for a representation that the response cannot have.</summary>
public sealed class NegotiationTests
{
    private const string Maps = "/api/v1/namespaces/default/configmaps";

    [Theory]
    [InlineData("GET", "", "PartialObjectMetadata", "is a list")]
    [InlineData("DELETE", "", "PartialObjectMetadata", "is a list")]
    [InlineData("GET", "/a", "PartialObjectMetadataList", "is not a list")]
    [InlineData("DELETE", "/a", "PartialObjectMetadataList", "is not a list")]
    public async Task Metadata_of_the_wrong_shape_is_refused_before_the_request_acts(string method, string name, string kind, string why)
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post(Maps, """{"metadata":{"name":"a"}}""")).Is(201);
        TestAnswer answer = await server.Send(method, Maps + name, "", ("Accept", $"application/json;as={kind};g=meta.k8s.io;v=v1"));
        Assert.Equal($"you requested {kind}, but the requested object {why}", answer.Is(406).Message);
        (await server.Get(Maps + "/a")).Is(200);
    }
}

using Xunit;

namespace Kapell.Kube.Tests.Server;

public sealed class MalformedPatchTests
{
    private const string Maps = "/api/v1/namespaces/default/configmaps";

    [Theory]
    [InlineData("""{"data":{"\ud800":"x"}}""")]
    [InlineData("""{"data":{"a":"1","a":"2"}""")]
    [InlineData("""{"data":{}} {}""")]
    [InlineData(" 1")]
    public async Task A_malformed_patch_is_a_bad_request(string patch)
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post(Maps, """{"metadata":{"name":"a"}}""")).Is(201);
        (await server.Patch(Maps + "/a", "application/merge-patch+json", patch)).Is(400);
        (await server.Patch(Maps + "/a", "application/strategic-merge-patch+json", patch)).Is(400);
    }
}

using System.Text;
using System.Text.Json.Nodes;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests logs and watches over WebSocket, as browsers read them.</summary>
public class SocketTests
{
    [Theory]
    [InlineData("", "ok\n")]
    [InlineData("binary.k8s.io", "ok\n")]
    [InlineData("base64.binary.k8s.io, base64url.bearer.authorization.k8s.io.YQ", "b2sK")]
    public async Task A_log_comes_as_messages(string protocol, string message)
    {
        await using TestServer server = await TestServer.StartAsync();
        await server.AddPodOnNode("p");
        await using TestSocket socket = await server.OpenSocket("/api/v1/namespaces/default/pods/p/log", protocol);
        Assert.Equal("", await socket.ReadAsync());
        Assert.Equal(message, await socket.ReadAsync());
        Assert.Null(await socket.ReadAsync());
    }

    [Fact]
    public async Task Each_event_of_a_watch_is_one_message()
    {
        await using TestServer server = await TestServer.StartAsync();
        await using TestSocket socket = await server.OpenSocket("/api/v1/namespaces/default/configmaps?watch=true");
        foreach (string name in (string[])["a", "b"])
        {
            (await server.Post("/api/v1/namespaces/default/configmaps", $$$"""{"metadata":{"name":"{{{name}}}"}}""")).Is(201);
            JsonNode e = JsonNode.Parse((await socket.ReadAsync())!)!;
            Assert.Equal(("ADDED", name), (e["type"]!.GetValue<string>(), e["object"]!["metadata"]!["name"]!.GetValue<string>()));
        }
    }
}

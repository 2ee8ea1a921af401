using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using Kapell.Kubelet.Probing;
using Kapell.Transport.Probing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests httpGet probes and hooks against the test's own loopback server.</summary>
public sealed class HttpCallsTests
{
    [Theory]
    [InlineData(false, "/200", true, false)]
    [InlineData(false, "/404", false, false)]
    [InlineData(true, "/404", true, false)]
    [InlineData(true, "/500", true, false)]
    [InlineData(false, "/to/200", true, false)]
    [InlineData(false, "/to/500", false, false)]
    [InlineData(false, "/away", true, true)]
    [InlineData(false, "/loop", false, false)]
    public async Task An_answer_is_judged_as_upstream_does(bool hook, string path, bool success, bool warning)
    {
        using TcpListener server = new(IPAddress.Loopback, 0);
        server.Start();
        int port = ((IPEndPoint)server.LocalEndpoint).Port;
        Task serving = ServeAsync(server);
        JsonElement get = JsonElement.Parse($$"""{"path":"{{path}}"}""");
        HandlerResult result = await HttpCalls.GetAsync(hook ? HandlerUse.Hook : HandlerUse.Probe, get, "127.0.0.1", port,
            TestContext.Current.CancellationToken);
        Assert.Equal((success, warning), (result.Success, result.Warning));
        server.Stop();
        await serving;
    }

    [Fact]
    public async Task A_hook_fails_when_the_connection_is_refused()
    {
        // Bind the port without listening, so that connections are refused and no other process can take it.
        using Socket silent = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        silent.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        int port = ((IPEndPoint)silent.LocalEndPoint!).Port;
        HandlerResult result = await HttpCalls.GetAsync(HandlerUse.Hook, default, "127.0.0.1", port, TestContext.Current.CancellationToken);
        Assert.False(result.Success);
        Assert.EndsWith("connect: connection refused", result.Output, StringComparison.Ordinal);
    }

    private static async Task ServeAsync(TcpListener server)
    {
        try
        {
            while (true)
            {
                using TcpClient client = await server.AcceptTcpClientAsync();
                await using NetworkStream stream = client.GetStream();
                using StreamReader reader = new(stream, Encoding.ASCII);
                string path = (await reader.ReadLineAsync())!.Split(' ')[1];
                while (await reader.ReadLineAsync() is { Length: > 0 })
                {
                    // Skip the request headers.
                }

                (string code, string location) = path switch
                {
                    // localhost instead of 127.0.0.1 counts as a redirect to another host.
                    "/away" => ("302", $"http://localhost:{((IPEndPoint)server.LocalEndpoint).Port}/500"),
                    "/loop" => ("302", "/loop"),
                    _ when path.StartsWith("/to", StringComparison.Ordinal) => ("302", path[3..]),
                    _ => (path[1..], ""),
                };
                await stream.WriteAsync(Encoding.ASCII.GetBytes(
                    $"HTTP/1.1 {code} x\r\nConnection: close\r\nContent-Length: "
                        + $"0\r\n{(location.Length > 0 ? $"Location: {location}\r\n" : "")}\r\n"));
            }
        }
        catch (Exception e) when (e is SocketException or InvalidOperationException)
        {
            // The listener was stopped at the end of the test.
        }
    }

    [Fact]
    public async Task The_hook_of_a_pod_without_an_address_does_not_reach_the_node()
    {
        using TestKit.ScriptedServer ofNode = new(["HTTP/1.1 200 OK\r\n\r\n"]);
        JsonElement hook = JsonElement.Parse(ofNode.WithPort("""{"httpGet":{"port":PORT}}"""));
        HandlerResult result = await new Handlers(null!, TimeProvider.System)
            .RunAsync(HandlerUse.Hook, hook, default!, "id", "", TestKit.Wait.Deadline, TestContext.Current.CancellationToken);
        Assert.Equal((false, 0), (result.Success, ofNode.Count));
    }
}

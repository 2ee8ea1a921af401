using System.Net.Sockets;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Consul.Http;
using Kapell.Consul.Remote;
using Kapell.Consul.Text;
using Kapell.Transport.Probing;

namespace Kapell.Consul.Agents;

/// <summary>Runs a check's command in a container, through the Docker Engine API.</summary>
/// <param name="dockerHost">The value of DOCKER_HOST: <c>unix://PATH</c> or <c>tcp://HOST:PORT</c>.</param>
internal sealed class DockerExec(string? dockerHost)
{
    private const int JsonBytesMax = 64 << 10;

    public async Task<(int Code, string Output)> RunAsync(string container, string[] args, int outputMax, CancellationToken cancellation)
    {
        // With a terminal, the output comes without the frames that separate two streams.
        JsonObject command = new() { ["AttachStdout"] = true, ["AttachStderr"] = true, ["Tty"] = true, ["Cmd"] = Json.Array(args) };
        string created = await CallAsync($"containers/{Uri.EscapeDataString(container)}/exec", command, JsonBytesMax, cancellation);
        string exec = "exec/" + Uri.EscapeDataString(JsonNode.Parse(created).TextAt("Id"));
        string output = await CallAsync(exec + "/start", new JsonObject { ["Tty"] = true }, outputMax, cancellation);
        JsonNode? state = JsonNode.Parse(await CallAsync(exec + "/json", null, JsonBytesMax, cancellation));
        if (state.TextAt("Running") != "false" || (int?)state?["ExitCode"] is not { } code)
        {
            throw new IOException($"the command in the container {container} has not ended with its output");
        }

        return (code, output);
    }

    private async Task<Stream> ConnectAsync(CancellationToken cancellation)
    {
        Uri daemon = new(string.IsNullOrEmpty(dockerHost) ? "unix:///var/run/docker.sock" : dockerHost);
        try
        {
            return daemon.Scheme == "unix" ? await Dialer.ConnectAsync(new UnixDomainSocketEndPoint(daemon.LocalPath), cancellation)
                : await ProbeDialer.OpenAsync(daemon.IdnHost, daemon.Port, tls: null, cancellation);
        }
        catch (SocketException e)
        {
            throw new IOException($"Docker does not answer at {daemon} ({e.Message}); start it, or set DOCKER_HOST for the agent", e);
        }
    }

    private async Task<string> CallAsync(string path, JsonObject? body, int bytesMax, CancellationToken cancellation)
    {
        ProbeRequest request = new(body is null ? "GET" : "POST", "http://docker/" + path, [("Content-Type", Reply.JsonType)],
            body is null ? [] : Encoding.UTF8.GetBytes(body.ToJsonString()));
        Stream connection = await ConnectAsync(cancellation);
        using ProbeResponse response = new(connection, isToHead: false);
        await connection.WriteAsync(request.Bytes, cancellation);
        await response.ReadHeadAsync(cancellation);
        string text = await HttpCheck.OutputOfAsync(response, bytesMax, cancellation);
        ConsulException.ThrowIf(response.Code / 100 != 2, $"Docker answers {response.Status}: {text}");
        return text;
    }
}

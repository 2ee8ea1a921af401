using System.Net;
using System.Net.WebSockets;
using System.Security.Cryptography;
using System.Text;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Cluster.Migration;

/// <summary>Runs a command in a pod, over the WebSocket protocol <c>v4.channel.k8s.io</c>.</summary>
internal sealed class PodExec(RestConfig config, TimeProvider time)
{
    private const string Protocol = "v4.channel.k8s.io";
    private const int OutputChannel = 1, StatusChannel = 3, TextBytesMax = 4096;

    /// <param name="silenceMax">The deadline for each piece of output.</param>
    /// <exception cref="IOException">The command failed, or the connection broke.</exception>
    public async Task RunAsync(ObjectKey pod, string[] command, Stream output, TimeSpan silenceMax, CancellationToken stopping)
    {
        using CancellationTokenSource deadline = new(silenceMax, time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        using Http1Handler handler = new() { InnerHandler = KubeClient.OpenTransport(config) };
        using KubeClient client = new(config, handler, time);
        using HttpRequestMessage request = Request(pod, command);
        using HttpResponseMessage response = await client.SendAsync(request, deadline.Token);
        if (response.StatusCode != HttpStatusCode.SwitchingProtocols)
        {
            await KubeClient.ThrowIfFailedAsync(response, "exec", Resources.Pods.GroupResource, pod.Name, deadline.Token);
            throw new IOException($"exec in the pod {pod} was not upgraded to a WebSocket");
        }

        using WebSocket socket = WebSocket.CreateFromStream(await response.Content.ReadAsStreamAsync(deadline.Token),
            new WebSocketCreationOptions { SubProtocol = Protocol, KeepAliveInterval = TimeSpan.FromSeconds(20) });
        using MemoryStream errors = new(), status = new();
        byte[] buffer = new byte[64 << 10];
        int? channel = null; // the first byte of the current message
        while (status.Length == 0 || channel is not null)
        {
            deadline.CancelAfter(silenceMax);
            ValueWebSocketReceiveResult read = await socket.ReceiveAsync(buffer.AsMemory(), deadline.Token);
            if (read.MessageType == WebSocketMessageType.Close)
            {
                throw new IOException($"the connection to the pod {pod} ended before its command");
            }

            Memory<byte> data = buffer.AsMemory(0, read.Count);
            if (channel is null && !data.IsEmpty)
            {
                channel = buffer[0];
                data = data[1..];
            }

            Stream target = channel switch { OutputChannel => output, StatusChannel => status, _ => errors };
            if (target == output || target.Length < TextBytesMax)
            {
                await target.WriteAsync(data, deadline.Token);
            }

            channel = read.EndOfMessage ? null : channel;
        }

        if (JsonBytes.ParseObject(status.ToArray()) is var outcome && outcome.Text("status") != "Success")
        {
            throw new IOException($"{Encoding.UTF8.GetString(errors.ToArray()).Trim()} ({outcome.Text("message")})");
        }
    }

    private static HttpRequestMessage Request(ObjectKey pod, string[] command)
    {
        string words = string.Concat(command.Select(static word => "&command=" + Uri.EscapeDataString(word)));
        HttpRequestMessage request = new(HttpMethod.Get,
            new Uri($"/api/v1/namespaces/{pod.Namespace}/pods/{pod.Name}/exec?stdout=true&stderr=true{words}", UriKind.Relative));
        request.Headers.Add("Accept", "*/*"); // the kubelet answers 406 to the client's default
        request.Headers.Add("Connection", "Upgrade");
        request.Headers.Add("Upgrade", "websocket");
        request.Headers.Add("Sec-WebSocket-Version", "13");
        request.Headers.Add("Sec-WebSocket-Key", Convert.ToBase64String(RandomNumberGenerator.GetBytes(16)));
        request.Headers.Add("Sec-WebSocket-Protocol", Protocol);
        return request;
    }

    /// <summary>Overrides the client's choice of HTTP/2, which has no upgrade.</summary>
    private sealed class Http1Handler : DelegatingHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            request.Version = HttpVersion.Version11;
            return base.SendAsync(request, cancellationToken);
        }
    }
}

using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Ingress;

/// <summary>Sends GETs over HTTP/1.1 connections that stay open. Every response must have the status 200 and the whole body.</summary>
internal sealed class IngressLoad(int port, bool isTls, string host, int bodyBytes) : IDisposable
{
    private const int TriesMax = 240;
    private readonly byte[] _request = Encoding.ASCII.GetBytes($"GET /items/1?a=b HTTP/1.1\r\nHost: {host}\r\nUser-Agent: bench\r\n"
        + "Accept: */*\r\nAccept-Encoding: gzip\r\n\r\n");

    private readonly List<Stream> _connections = [];

    /// <summary>Opens the connections, as soon as the proxy has its route.</summary>
    public async Task ConnectAsync(int count, Child proxy, CancellationToken cancellation)
    {
        for (int failures = 0; _connections.Count < count;)
        {
            Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            try
            {
                await socket.ConnectAsync(IPAddress.Loopback, port, cancellation);
                Stream stream = new NetworkStream(socket, ownsSocket: true);
                if (isTls)
                {
                    SslStream secure = new(stream);
                    await secure.AuthenticateAsClientAsync(new SslClientAuthenticationOptions
                    {
                        TargetHost = host,
                        RemoteCertificateValidationCallback = static (_, shown, _, _) => shown is not null,
                    }, cancellation);
                    stream = secure;
                }

                await GetAsync(stream, new byte[2 * bodyBytes], cancellation);
                _connections.Add(stream);
            }
            catch (Exception e) when (e is SocketException or IOException && ++failures < TriesMax)
            {
                socket.Dispose();
                proxy.ThrowIfEnded();
                await Task.Delay(250, cancellation);
            }
        }
    }

    public Task RunAsync(int requests, CancellationToken cancellation) => Task.WhenAll(_connections.Select(async stream =>
    {
        byte[] buffer = new byte[2 * bodyBytes];
        while (Interlocked.Decrement(ref requests) >= 0)
        {
            await GetAsync(stream, buffer, cancellation);
        }
    }));

    public void Dispose() => _connections.ForEach(static c => c.Dispose());

    private async Task GetAsync(Stream stream, byte[] buffer, CancellationToken cancellation)
    {
        await stream.WriteAsync(_request, cancellation);
        int length = 0, head;
        do
        {
            length += await stream.ReadAtLeastAsync(buffer.AsMemory(length), 1, throwOnEndOfStream: true, cancellation);
            if ((head = buffer.AsSpan(0, length).IndexOf("\r\n\r\n"u8)) >= 0 && !buffer.AsSpan().StartsWith("HTTP/1.1 200"u8))
            {
                throw new IOException($"port {port} answers {Encoding.ASCII.GetString(buffer, 0, length)}");
            }
        }
        while (head < 0 || length < head + 4 + bodyBytes);
    }
}

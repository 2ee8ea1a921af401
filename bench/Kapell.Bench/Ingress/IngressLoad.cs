using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;

namespace Kapell.Bench.Ingress;

/// <summary>Sends the GETs of one round to one proxy. Every response must have the status 200 and the whole body.</summary>
/// <param name="port">The port for plain HTTP. The next one is for TLS.</param>
internal sealed class IngressLoad(int port, int clients, CancellationToken cancellation)
{
    public const string Host = "bench.test", GigabytePath = "/gigabyte";
    public const int BodyBytes = 1024, Gigabyte = 1_000_000_000;
    private const string Path = "/items/1?a=b";
    private const int StreamsOfConnection = 8;

    private static readonly byte[] Request = Encoding.ASCII.GetBytes(
        $"GET {Path} HTTP/1.1\r\nHost: {Host}\r\nUser-Agent: bench\r\nAccept: */*\r\nAccept-Encoding: gzip\r\n\r\n");

    /// <summary>Uses HTTP/1.1 connections that stay open.</summary>
    public Task KeepAliveAsync(bool isTls, int requests) => EachAsync(clients, async () =>
    {
        await using Stream stream = await ConnectAsync(isTls);
        byte[] buffer = new byte[2 * BodyBytes];
        while (Interlocked.Decrement(ref requests) >= 0)
        {
            await GetAsync(stream, buffer);
        }
    });

    public Task Http2Async(int requests) => EachAsync(Math.Max(1, clients / StreamsOfConnection), async () =>
    {
        using HttpClient client = NewClient(isTls: true, HttpVersion.Version20);
        await EachAsync(StreamsOfConnection, async () =>
        {
            while (Interlocked.Decrement(ref requests) >= 0)
            {
                Expect(BodyBytes, (await client.GetByteArrayAsync(Path, cancellation)).Length);
            }
        });
    });

    /// <summary>Makes a full handshake for each request.</summary>
    public Task HandshakesAsync(int requests) => EachAsync(clients, async () =>
    {
        while (Interlocked.Decrement(ref requests) >= 0)
        {
            await using Stream stream = await ConnectAsync(isTls: true);
            await GetAsync(stream, new byte[2 * BodyBytes]);
        }
    });

    public async Task DownloadAsync(bool isTls)
    {
        using HttpClient client = NewClient(isTls, HttpVersion.Version11);
        await using Stream body = await client.GetStreamAsync(GigabytePath, cancellation);
        byte[] buffer = new byte[256 << 10];
        int length = 0;
        while (await body.ReadAsync(buffer, cancellation) is > 0 and int count)
        {
            length += count;
        }

        Expect(Gigabyte, length);
    }

    private static Task EachAsync(int count, Func<Task> run) => Task.WhenAll(Enumerable.Range(0, count).Select(_ => run()));

    private static SslClientAuthenticationOptions NewHandshake() => new()
    {
        TargetHost = Host,
        AllowTlsResume = false,
        RemoteCertificateValidationCallback = static (_, shown, _, _) => shown is not null,
    };

    private void Expect(int bytes, int received)
    {
        if (received != bytes)
        {
            throw new IOException($"the proxy at port {port} has sent {received} of {bytes} bytes");
        }
    }

    private HttpClient NewClient(bool isTls, Version version) =>
        new(new SocketsHttpHandler { UseProxy = false, SslOptions = NewHandshake() })
        {
            BaseAddress = new Uri(isTls ? $"https://127.0.0.1:{port + 1}" : $"http://127.0.0.1:{port}"),
            DefaultRequestHeaders = { Host = Host },
            DefaultRequestVersion = version,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };

    private async Task<Stream> ConnectAsync(bool isTls)
    {
        Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        await socket.ConnectAsync(IPAddress.Loopback, isTls ? port + 1 : port, cancellation);
        NetworkStream plain = new(socket, ownsSocket: true);
        if (!isTls)
        {
            return plain;
        }

        SslStream secure = new(plain);
        await secure.AuthenticateAsClientAsync(NewHandshake(), cancellation);
        return secure;
    }

    private async Task GetAsync(Stream stream, byte[] buffer)
    {
        await stream.WriteAsync(Request, cancellation);
        int length = 0, head;
        do
        {
            length += await stream.ReadAtLeastAsync(buffer.AsMemory(length), 1, throwOnEndOfStream: true, cancellation);
            if ((head = buffer.AsSpan(0, length).IndexOf("\r\n\r\n"u8)) >= 0 && !buffer.AsSpan().StartsWith("HTTP/1.1 200"u8))
            {
                throw new IOException($"the proxy at port {port} answers {Encoding.ASCII.GetString(buffer, 0, length)}");
            }
        }
        while (head < 0 || length < head + 4 + BodyBytes);
    }
}

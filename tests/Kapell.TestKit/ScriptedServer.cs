using System.Collections.Concurrent;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace Kapell.TestKit;

/// <summary>
/// A server on loopback that sends fixed bytes and records its requests, with or without TLS. A target that contains hopN gets response N.
/// </summary>
public sealed class ScriptedServer : IDisposable
{
    private const byte TlsHandshake = 22;
    private readonly ConcurrentDictionary<int, string> _requests = [];
    private readonly CancellationTokenSource _stop = new();
    private readonly Socket _reservation = new(SocketType.Stream, ProtocolType.Tcp);
    private readonly TcpListener _listener;
    private readonly string[] _responses;
    private readonly SslStreamCertificateContext? _certificate;
    private int _count;

    public ScriptedServer(string[] responses, SslStreamCertificateContext? certificate = null, IPAddress? address = null)
    {
        (_responses, _certificate) = (responses, certificate);

        // A client of localhost or [::] tries both address families, so no other server may get this port in either.
        _reservation.Bind(new IPEndPoint(_reservation.DualMode ? IPAddress.IPv6Any : IPAddress.Any, 0));
        Port = ((IPEndPoint)_reservation.LocalEndPoint!).Port;
        _listener = new TcpListener(address ?? IPAddress.Loopback, Port);
        _listener.Start();
        _ = Task.Run(AcceptAsync);
    }

    public int Port { get; }

    /// <summary>The number of requests so far.</summary>
    public int Count => Volatile.Read(ref _count);

    /// <summary>The first request for each response, with its headers sorted by name, and without the port.</summary>
    public string Requests => WithoutPort(string.Join('\n', _requests.ToArray().OrderBy(static r => r.Key).Select(static r => r.Value)));

    public string WithPort(string text) => text.Replace("PORT", $"{Port}", StringComparison.Ordinal);

    public string WithoutPort(string text) => text.Replace($":{Port}", ":PORT", StringComparison.Ordinal);

    public void Dispose()
    {
        _stop.Cancel();
        _listener.Dispose();
        _reservation.Dispose();
    }

    private async Task AcceptAsync()
    {
        while (!_stop.IsCancellationRequested)
        {
            _ = ServeAsync(await _listener.AcceptSocketAsync(_stop.Token));
        }
    }

    private async Task ServeAsync(Socket socket)
    {
        try
        {
            await using NetworkStream plain = new(socket, ownsSocket: true);
            byte[] first = new byte[1];
            await socket.ReceiveAsync(first, SocketFlags.Peek, _stop.Token);
            if (first[0] != TlsHandshake || _certificate is null)
            {
                await AnswerAsync(plain, "plain");
                return;
            }

            await using SslStream tls = new(plain);
            await tls.AuthenticateAsServerAsync(new SslServerAuthenticationOptions
            {
                ServerCertificateContext = _certificate,
                ClientCertificateRequired = true,
                CertificateChainPolicy = new X509ChainPolicy { TrustMode = X509ChainTrustMode.CustomRootTrust },
                RemoteCertificateValidationCallback = static (_, shown, _, _) => shown is null or X509Certificate2,
            }, _stop.Token);
            await AnswerAsync(tls, $"TLS for [{tls.TargetHostName}] from [{tls.RemoteCertificate?.Subject}]");
            await tls.ShutdownAsync();
        }
        catch (Exception e) when (e is IOException or SocketException or AuthenticationException or OperationCanceledException)
        {
            // The client has left or refused the certificate, or the test is over.
        }
    }

    private async Task AnswerAsync(Stream stream, string transport)
    {
        using StreamReader reader = new(stream, Encoding.Latin1, leaveOpen: true);
        string start = await reader.ReadLineAsync(_stop.Token) ?? throw new EndOfStreamException();
        List<string> headers = [];
        while (await reader.ReadLineAsync(_stop.Token) is { Length: > 0 } line)
        {
            headers.Add(line);
        }

        string? length = headers.Find(static header => header.StartsWith("Content-Length:", StringComparison.Ordinal));
        char[] body = new char[length is null ? 0 : int.Parse(length.Split(':')[1])];
        if (body.Length > 0)
        {
            await reader.ReadBlockAsync(body, _stop.Token);
        }

        int hop = start.LastIndexOf("hop", StringComparison.Ordinal) is >= 0 and int at ? start[at + 3] - '0' : 0;
        string sorted = string.Join(" | ", headers.Distinct().OrderBy(static header => header.Split(':')[0], StringComparer.Ordinal));
        _requests.TryAdd(hop, $"{transport} {start} | {sorted} | {new string(body)}");
        Interlocked.Increment(ref _count);
        string[] parts = WithPort(_responses[hop]).Split(HttpScript.Stall);
        await stream.WriteAsync(Encoding.Latin1.GetBytes(parts[0]), _stop.Token);
        if (parts.Length > 1)
        {
            await reader.ReadToEndAsync(_stop.Token);
        }
    }
}

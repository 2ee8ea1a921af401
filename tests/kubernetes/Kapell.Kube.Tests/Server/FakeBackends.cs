using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Subresources;

namespace Kapell.Kube.Tests.Server;

/// <summary>A request that a fake kubelet or pod has received.</summary>
internal sealed record BackendRequest(IPAddress Address, int Port, string Line, string[] Headers);

/// <summary>In-memory kubelets and pods that record requests and send a fixed response. Ports from 10000 on speak TLS.</summary>
internal sealed class FakeBackends : IBackendNetwork
{
    private static readonly X509Certificate2 Certificate = Make();

    public ConcurrentQueue<BackendRequest> Requests { get; } = new();

    /// <summary>The raw HTTP response of every back end, with headers and body.</summary>
    public string Answer { get; set; } = "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 3\r\n\r\nok\n";

    /// <summary>If set, acts as a webhook: maps the body of each POST to the response body.</summary>
    public Func<JsonObject, JsonObject>? Webhook { get; set; }

    /// <summary>True if connections stay open after a response and are closed when the next request arrives.</summary>
    public bool CutsSecondRequests { get; set; }

    /// <summary>The documents served to GET, by path. Any other path gets <see cref="Answer"/>.</summary>
    public ConcurrentDictionary<string, JsonObject> Documents { get; } = new();

    /// <summary>The CA as a base64 caBundle. The certificate is valid for <c>hook.default.svc</c>.</summary>
    public static string Bundle => Convert.ToBase64String(Encoding.ASCII.GetBytes(Authority));

    public static string Authority => Certificate.ExportCertificatePem();

    /// <summary>True if connections serve requests without a body until the client closes them.</summary>
    public bool KeepsConnections { get; set; }

    /// <summary>True accepts connections and never answers.</summary>
    public bool IsSilent { get; set; }

    /// <summary>One task for each connection, which completes when that is closed.</summary>
    public ConcurrentQueue<Task> Connections { get; } = new();

    public Dictionary<string, IPAddress[]> Names { get; } = [];

    public Task<IPAddress[]> ResolveAsync(string host, CancellationToken cancel) =>
        Task.FromResult(IPAddress.TryParse(host, out IPAddress? address) ? [address] : Names.GetValueOrDefault(host, []));

    public Task<Stream> ConnectAsync(IPAddress address, int port, CancellationToken cancel)
    {
        (DuplexStream here, DuplexStream there) = DuplexStream.Pair();
        Connections.Enqueue(IsSilent ? Task.CompletedTask : ServeAsync(there, address, port));
        return Task.FromResult<Stream>(here);
    }

    private async Task ServeAsync(Stream stream, IPAddress address, int port)
    {
        await using Stream connection = port >= 10000 ? new SslStream(stream) : stream;
        if (connection is SslStream tls)
        {
            await tls.AuthenticateAsServerAsync(Certificate);
        }

        bool goesOn = true;
        while (goesOn)
        {
            goesOn = await TryAnswerAsync(connection, address, port) && KeepsConnections;
        }
    }

    private async Task<bool> TryAnswerAsync(Stream connection, IPAddress address, int port)
    {
        byte[] buffer = new byte[64 * 1024];
        int length = 0;
        while (buffer.AsSpan(0, length).IndexOf("\r\n\r\n"u8) < 0)
        {
            int read = await connection.ReadAsync(buffer.AsMemory(length));
            if (read == 0)
            {
                return false;
            }

            length += read;
        }

        string[] lines = Encoding.Latin1.GetString(buffer, 0, length).Split("\r\n");
        Requests.Enqueue(new BackendRequest(address, port, lines[0], lines[1..]));
        string answer = Webhook is { } webhook && lines[0].StartsWith("POST", StringComparison.Ordinal)
            ? Whole(webhook(await BodyAsync(connection, buffer, length, lines)))
            : Documents.TryGetValue(lines[0].Split(' ')[1], out JsonObject? document) ? Whole(document) : Answer;
        await connection.WriteAsync(
            Encoding.UTF8.GetBytes(CutsSecondRequests ? answer.Replace("Connection: close\r\n", "", StringComparison.Ordinal) : answer));
        if (CutsSecondRequests)
        {
            await connection.ReadAtLeastAsync(buffer, 1, throwOnEndOfStream: false);
        }

        return true;
    }

    private static async Task<JsonObject> BodyAsync(Stream connection, byte[] buffer, int length, string[] lines)
    {
        int start = buffer.AsSpan(0, length).IndexOf("\r\n\r\n"u8) + 4;
        byte[] body = new byte[int.Parse(lines.First(l => l.StartsWith("Content-Length:", StringComparison.OrdinalIgnoreCase))[15..],
            CultureInfo.InvariantCulture)];
        buffer.AsSpan(start, length - start).CopyTo(body);
        await connection.ReadExactlyAsync(body.AsMemory(length - start));
        return JsonNode.Parse(body)!.AsObject();
    }

    private static string Whole(JsonObject answer)
    {
        string text = answer.ToJsonString();
        return $"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\nContent-Length: "
            + $"{Encoding.UTF8.GetByteCount(text)}\r\n\r\n{text}";
    }

    private static X509Certificate2 Make()
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("CN=kubelet", key, HashAlgorithmName.SHA256);
        SubjectAlternativeNameBuilder names = new();
        names.AddDnsName("hook.default.svc");
        request.CertificateExtensions.Add(names.Build());
        return request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
    }
}

using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Subresources;
using Kapell.Control.Tests.Bench;
using Kapell.Kube.Tests.Server;

namespace Kapell.Control.Tests.Transcripts;

/// <summary>
/// Webhooks, kubelets and pods in memory. They speak TLS on ports that end in 443 or begin with 102, and every name that ends in
/// <c>.example</c> has the address 192.0.2.7.
/// </summary>
internal sealed class ScriptedBackends(OneThread loop) : IBackendNetwork
{
    private static readonly SslServerAuthenticationOptions Tls = new()
    {
        ServerCertificateContext = SslStreamCertificateContext.Create(TestKeys.Server, null, offline: true),
        ClientCertificateRequired = true,
#pragma warning disable CA5359 // The transcript itself checks the client's certificate.
        RemoteCertificateValidationCallback = static (_, _, _, _) => true,
#pragma warning restore CA5359
    };

    private readonly ConcurrentQueue<(string Target, string Text)> _asked = new();
    private readonly ConcurrentStack<(string Part, string Answer)> _answers = new();

    /// <summary>
    /// The parts of a request that the transcript shows after its first line: <c>*</c> for headers and body, or fields of the body. With
    /// <c>-</c> it shows no requests.
    /// </summary>
    public string Shown { get; set; } = "*";

    /// <summary>
    /// Sets the response to requests whose <c>address:port/path</c> contains a text: a code and a body, <c>=</c> and raw bytes,
    /// <c>silent</c>, <c>close</c> or <c>refuse</c>. <c>$uid</c> is the UID of a review. After a 101 the back end echoes in upper case.
    /// </summary>
    public void Answer(string part, string answer) => _answers.Push((part, answer));

    /// <summary>Returns the requests received since the last call, sorted by target because some are sent concurrently.</summary>
    public IEnumerable<string> News()
    {
        string[] news = [.. _asked.OrderBy(static a => a.Target, StringComparer.Ordinal).Select(static a => "> " + a.Text)];
        _asked.Clear();
        return Shown == "-" ? [] : news;
    }

    public Task<IPAddress[]> ResolveAsync(string host, CancellationToken cancel) => Task.FromResult<IPAddress[]>(
        IPAddress.TryParse(host, out IPAddress? address) ? [address]
        : host.EndsWith(".example", StringComparison.Ordinal) ? [IPAddress.Parse("192.0.2.7")] : []);

    public Task<Stream> ConnectAsync(IPAddress address, int port, CancellationToken cancel)
    {
        string place = $"{address}:{port}";
        if (AnswerTo(place) == "refuse")
        {
            throw new SocketException((int)SocketError.ConnectionRefused, "refused");
        }

        (DuplexStream here, DuplexStream there) = DuplexStream.Pair();
        loop.Post(_ => _ = ServeAsync(there, place, port % 1000 == 443 || port / 100 == 102), null);
        return Task.FromResult<Stream>(here);
    }

    private string AnswerTo(string target) =>
        _answers.FirstOrDefault(a => target.Contains(a.Part, StringComparison.Ordinal)).Answer ?? "404 =nothing here";

    private async Task ServeAsync(Stream stream, string place, bool isSecure)
    {
        await using Stream connection = isSecure ? new SslStream(stream) : stream;
        try
        {
            if (connection is SslStream tls)
            {
                await tls.AuthenticateAsServerAsync(Tls);
            }

            using StreamReader reader = new(connection, Encoding.Latin1);
            while (await reader.ReadLineAsync() is { } line && await ReplyAsync(connection, reader, place, line.Split(' ')))
            {
                // The connection stays open for the next request.
            }
        }
        catch (Exception e) when (e is IOException or AuthenticationException)
        {
            // The API server closed the connection or rejected the certificate. Its own response shows that.
        }
    }

    private async Task<bool> ReplyAsync(Stream connection, StreamReader reader, string place, string[] line)
    {
        List<string> headers = [];
        while (await reader.ReadLineAsync() is { Length: > 0 } header)
        {
            headers.Add(header);
        }

        string body = await BodyAsync(reader, headers), target = place + line[1], answer = AnswerTo(target);
        JsonNode? json = Flow.TryJson(body);
        string uid = $"{Flow.Pick(json, "request.uid")}";
        headers.AddRange(connection is SslStream { RemoteCertificate: { } client } ? ["certificate " + client.Subject] : []);
        string shown = Shown == "*" ? $"[{string.Join(" | ", headers.Where(h => json is null || !IsLength(h)))}] "
            + (json is null ? Words.Escape(body) : Flow.Of(Flow.Tidy(json))) : Flow.Picked(Flow.Tidy(json), Shown);
        _asked.Enqueue((target, $"{line[0]} {target} {shown}".TrimEnd()));
        if (answer is "silent" or "close" or "refuse")
        {
            return answer == "silent";
        }

        await connection.WriteAsync(BytesOf(answer.Replace("$uid", uid, StringComparison.Ordinal)));
        if (answer.StartsWith("=HTTP/1.1 101", StringComparison.Ordinal))
        {
            while (await reader.ReadLineAsync() is { } said and not "bye")
            {
                await connection.WriteAsync(Encoding.Latin1.GetBytes(said.ToUpperInvariant() + "\n"));
            }
        }

        return answer[0] != '=';
    }

    private static bool IsLength(string header) => header.StartsWith("Content-Length:", StringComparison.OrdinalIgnoreCase);

    private static async Task<string> BodyAsync(StreamReader reader, List<string> headers)
    {
        if (headers.Contains("Transfer-Encoding: chunked"))
        {
            string chunks = "";
            while (await reader.ReadLineAsync() is { Length: > 0 } line)
            {
                chunks += line + "|";
            }

            return chunks;
        }

        char[] body = new char[headers.Find(IsLength) is { } length ? int.Parse(length[15..], CultureInfo.InvariantCulture) : 0];
        return body.Length == 0 ? "" : new string(body, 0, await reader.ReadBlockAsync(body));
    }

    private static byte[] BytesOf(string answer)
    {
        if (answer[0] == '=')
        {
            return Words.Body(answer);
        }

        (string code, string text) = Words.First(answer);
        byte[] body = Words.Body(text);
        return [.. Encoding.ASCII.GetBytes($"HTTP/1.1 {code} Phrase\r\nContent-Length: {body.Length}\r\n\r\n"), .. body];
    }
}

using System.Net;
using System.Net.Http.Headers;
using System.Net.Sockets;
using System.Text;
using Kapell.Base;

namespace Kapell.Kubelet.Server;

/// <summary>The runtime's streaming server, at the URL that it returned for one exec, attach or port-forward.</summary>
/// <param name="IdleMax">The connection's idle timeout; 0 for none.</param>
internal sealed record StreamingServer(Uri Address, TimeSpan IdleMax, TimeProvider Time)
{
    private const int RefusalBytesMax = 16 << 10;
    private static readonly TimeSpan AnswerMax = TimeSpan.FromSeconds(30);

    /// <summary>Sends an upgrade request, and returns the response and the open connection.</summary>
    /// <exception cref="IOException">The server cannot be reached, or does not answer in time.</exception>
    public async Task<(UpgradeAnswer Answer, Stream Stream)> UpgradeAsync(
        IEnumerable<(string Name, string Value)> headers, CancellationToken cancellation, string method = "POST")
    {
        using HttpRequestMessage request = new(new HttpMethod(method), Address);
        foreach (IGrouping<string, string> header in headers.GroupBy(static h => h.Name, static h => h.Value))
        {
            request.Headers.TryAddWithoutValidation(header.Key, string.Join(HeaderLines.Separator, header));
        }

        // An upgraded connection has left the handler's pool, and outlives the handler.
        using HttpMessageInvoker http = new(new SocketsHttpHandler
        {
            AllowAutoRedirect = false,
            UseProxy = false,
            RequestHeaderEncodingSelector = static (name, _) => new HeaderLines(name),
            ConnectCallback = (_, connecting) => ConnectAsync(connecting),
        });
        using CancellationTokenSource late = new(AnswerMax, Time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        try
        {
            return await ReadAsync(await http.SendAsync(request, either.Token), either.Token);
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException && !cancellation.IsCancellationRequested)
        {
            throw new IOException($"the container runtime's streaming server did not answer: {e.GetBaseException().Message}", e);
        }
    }

    private static async Task<(UpgradeAnswer Answer, Stream Stream)> ReadAsync(HttpResponseMessage response, CancellationToken cancellation)
    {
        UpgradeAnswer answer = new((int)response.StatusCode, response.Headers, "");
        Stream stream = await response.Content.ReadAsStreamAsync(cancellation);
        if (response.StatusCode == HttpStatusCode.SwitchingProtocols)
        {
            return (answer, stream);
        }

        using (response)
        {
            byte[] body = new byte[RefusalBytesMax];
            int length = await stream.ReadAtLeastAsync(body, body.Length, throwOnEndOfStream: false, cancellation);
            return (answer with { Body = Encoding.UTF8.GetString(body, 0, length).TrimEnd() }, Stream.Null);
        }
    }

    private async ValueTask<Stream> ConnectAsync(CancellationToken cancellation)
    {
        TcpClient client = new() { NoDelay = true };
        try
        {
            await client.ConnectAsync(Address.Host, Address.Port, cancellation);
            return new IdleLimitedStream(client.GetStream(), IdleMax, Time);
        }
        catch
        {
            client.Dispose();
            throw;
        }
    }
}

/// <summary>The status and headers of an HTTP/1.1 upgrade response, and its body if the upgrade was refused.</summary>
internal sealed record UpgradeAnswer(int Code, HttpHeaders Headers, string Body)
{
    public string Header(string name) => Headers.NonValidated.TryGetValues(name, out HeaderStringValues values) ? values.ToString() : "";
}

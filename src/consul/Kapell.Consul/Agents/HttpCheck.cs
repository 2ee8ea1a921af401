using System.IO.Compression;
using System.Net.Security;
using System.Text;
using Kapell.Consul.Settings;
using Kapell.Transport.Probing;

namespace Kapell.Consul.Agents;

/// <summary>An HTTP check, with its request encoded once.</summary>
internal sealed class HttpCheck
{
    private readonly ProbeRequest _request;
    private readonly Redirects _redirects;
    private readonly string _title;

    /// <exception cref="FormatException">The request cannot be sent.</exception>
    public HttpCheck(CheckDefinition check)
    {
        string method = check.Method.Length > 0 ? check.Method : "GET";
        List<(string Name, string Value)> headers = [.. Flatten(check.Header)];
        SetDefault(headers, "User-Agent", "Consul Health Check");
        SetDefault(headers, "Accept", "text/plain, text/*, */*");
        if (method != "HEAD" && !headers.Exists(static header => header.Name == "Range"))
        {
            SetDefault(headers, "Accept-Encoding", "gzip");
        }

        _request = new ProbeRequest(method, check.Target, [.. headers], Encoding.UTF8.GetBytes(check.Body));
        _redirects = check.IgnoresRedirects ? Redirects.None : Redirects.All;

        // Whoever may read the service sees the output, so it has no password.
        _title = $"HTTP {method} {(_request.Url.UserInfo is null ? check.Target : _request)}";
    }

    public static IEnumerable<(string Name, string Value)> Flatten(Dictionary<string, string[]>? headers) =>
        (headers ?? []).SelectMany(static header => header.Value.Select(value => (header.Key, value)));

    /// <summary>Returns the end of the body's first mebibyte, as far as it arrives in time.</summary>
    public static async ValueTask<string> OutputOfAsync(ProbeResponse response, int bytesMax, CancellationToken cancellation)
    {
        try
        {
            await response.ReadBodyAsync(CheckSettings.OutputLimit, cancellation);
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            // As in Consul, the status code decides, also if the body breaks off or never ends.
        }

        ReadOnlySpan<byte> body = response.IsGzip ? Decompress(response.Body.ToArray()) : response.Body;
        return Encoding.UTF8.GetString(body[Math.Max(0, body.Length - bytesMax)..]);
    }

    public async Task<(string Status, string Output)> RunAsync(
        Func<string, SslClientAuthenticationOptions> tls, int outputMax, CancellationToken cancellation)
    {
        using ProbeResponse response = await HttpProbe.SendAsync(_request, _redirects, tls, cancellation);
        string status = response.Code switch
        {
            >= 200 and < 300 => Check.Passing,
            429 => Check.Warning,
            _ => Check.Critical,
        };
        return (status, $"{_title}: {response.Status} Output: {await OutputOfAsync(response, outputMax, cancellation)}");
    }

    private static void SetDefault(List<(string Name, string Value)> headers, string name, string value)
    {
        bool IsNamed((string Name, string) header) => header.Name.Equals(name, StringComparison.OrdinalIgnoreCase);
        if (string.IsNullOrEmpty(headers.Find(IsNamed).Value))
        {
            headers.RemoveAll(IsNamed);
            headers.Add((name, value));
        }
    }

    private static byte[] Decompress(byte[] compressed)
    {
        using GZipStream source = new(new MemoryStream(compressed), CompressionMode.Decompress);
        using MemoryStream plain = new();
        Span<byte> piece = stackalloc byte[4096];
        try
        {
            while (plain.Length < CheckSettings.OutputLimit && source.Read(piece) is > 0 and int count)
            {
                plain.Write(piece[..count]);
            }
        }
        catch (InvalidDataException)
        {
            // A damaged body only shortens the output.
        }

        return plain.ToArray();
    }
}

using System.Globalization;
using System.Net.Http.Headers;
using System.Security.Cryptography;
using System.Text;
using System.Xml;
using System.Xml.Linq;

namespace Kapell.Cluster.Backups;

/// <summary>An S3 access key, and the region for request signatures.</summary>
internal sealed record S3Credentials(string KeyId, string Secret, string Region)
{
    public override string ToString() => $"access key {KeyId} in {Region}";
}

/// <summary>
/// A folder in a bucket of S3 or of a compatible server such as MinIO: <c>https://HOST/BUCKET/FOLDER</c>. Requests are signed with AWS
/// Signature Version 4. The payload is unsigned, because backups use authenticated encryption.
/// </summary>
internal sealed class S3Bucket : IDisposable
{
    private const string Unsigned = "UNSIGNED-PAYLOAD";
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromHours(1); // a backup with volumes over a slow line
    private readonly HttpClient _http;
    private readonly Uri _place;
    private readonly string _bucket;
    private readonly string _folder;
    private readonly S3Credentials _credentials;
    private readonly TimeProvider _time;

    /// <param name="place">A URL whose path is a bucket, optionally followed by a folder.</param>
    public S3Bucket(Uri place, S3Credentials credentials, HttpMessageHandler handler, TimeProvider time)
    {
        string[] path = [.. place.AbsolutePath.Split('/', StringSplitOptions.RemoveEmptyEntries).Select(Uri.UnescapeDataString)];
        (_place, _bucket, _folder) = (place, path[0], string.Concat(path.Skip(1).Select(static p => p + "/")));
        (_credentials, _time) = (credentials, time);
        _http = new HttpClient(handler) { Timeout = AnswersWithin };
    }

    public static bool IsPlace(Uri place) => place.Scheme is "https" or "http" && place.AbsolutePath.Trim('/').Length > 0;

    /// <exception cref="IOException">The server returns an error, which the message quotes.</exception>
    /// <exception cref="HttpRequestException">The server is unreachable.</exception>
    public async Task PutAsync(string name, Stream content, CancellationToken stopping)
    {
        using StreamContent body = new(content);
        using HttpResponseMessage answer = await SendAsync(HttpMethod.Put, _folder + name, [], body, stopping);
    }

    /// <inheritdoc cref="PutAsync"/>
    public async Task GetAsync(string name, Stream target, CancellationToken stopping)
    {
        using HttpResponseMessage answer = await SendAsync(HttpMethod.Get, _folder + name, [], null, stopping);
        await answer.Content.CopyToAsync(target, stopping);
    }

    /// <inheritdoc cref="PutAsync"/>
    public async Task DeleteAsync(string name, CancellationToken stopping)
    {
        using HttpResponseMessage answer = await SendAsync(HttpMethod.Delete, _folder + name, [], null, stopping);
    }

    /// <summary>Reads the first bytes of an object that is not empty, or all of a shorter one.</summary>
    /// <inheritdoc cref="PutAsync"/>
    public async Task<byte[]> HeadAsync(string name, int bytes, CancellationToken stopping)
    {
        using HttpResponseMessage answer = await SendAsync(HttpMethod.Get, _folder + name, [], null, stopping, new(0, bytes - 1));
        await using Stream content = await answer.Content.ReadAsStreamAsync(stopping);
        byte[] head = new byte[bytes];
        return head[..await content.ReadAtLeastAsync(head, bytes, throwOnEndOfStream: false, stopping)];
    }

    /// <summary>Lists the names and sizes of the objects, ordered by name.</summary>
    /// <inheritdoc cref="PutAsync"/>
    public async Task<IReadOnlyList<(string Name, long Bytes)>> ListAsync(CancellationToken stopping)
    {
        List<(string, long)> all = [];
        (string, string)[] page = [];
        while (true)
        {
            using HttpResponseMessage answer =
                await SendAsync(HttpMethod.Get, "", [("list-type", "2"), ("prefix", _folder), .. page], null, stopping);
            try
            {
                XElement list = XElement.Parse(await answer.Content.ReadAsStringAsync(stopping));
                XNamespace space = list.Name.Namespace;
                all.AddRange(list.Elements(space + "Contents").Select(c => (c.Element(space + "Key")!.Value[_folder.Length..],
                    long.Parse(c.Element(space + "Size")!.Value, CultureInfo.InvariantCulture))));
                if (list.Element(space + "NextContinuationToken")?.Value is not { Length: > 0 } token)
                {
                    return all;
                }

                page = [("continuation-token", token)];
            }
            catch (Exception e) when (e is XmlException or FormatException or NullReferenceException)
            {
                throw new IOException($"{_place.Host} sent no valid S3 response: {e.Message}", e);
            }
        }
    }

    public void Dispose() => _http.Dispose();

    private async Task<HttpResponseMessage> SendAsync(HttpMethod method, string key, (string Name, string Value)[] query, HttpContent? body,
        CancellationToken stopping, RangeHeaderValue? range = null)
    {
        string path = "/" + string.Join('/', $"{_bucket}/{key}".Split('/').Select(Uri.EscapeDataString));
        string parameters = string.Join('&', query.OrderBy(static q => q.Name, StringComparer.Ordinal)
            .Select(static q => $"{Uri.EscapeDataString(q.Name)}={Uri.EscapeDataString(q.Value)}"));
        Uri url = new($"{_place.GetLeftPart(UriPartial.Authority)}{path}{(parameters.Length > 0 ? "?" + parameters : "")}");
        using HttpRequestMessage request = new(method, url) { Content = body };
        request.Headers.Range = range;
        DateTime now = _time.GetUtcNow().UtcDateTime;
        string stamp = now.ToString("yyyyMMdd'T'HHmmss'Z'", CultureInfo.InvariantCulture);
        request.Headers.Add("x-amz-date", stamp);
        request.Headers.Add("x-amz-content-sha256", Unsigned);
        request.Headers.TryAddWithoutValidation("Authorization", Sign(method.Method, url.Authority, path, parameters, stamp));
        HttpResponseMessage answer = await _http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, stopping);
        if (answer.IsSuccessStatusCode)
        {
            return answer;
        }

        using (answer)
        {
            string said = await answer.Content.ReadAsStringAsync(stopping);
            throw new IOException($"{url.Authority} answers {(int)answer.StatusCode} to {method} {path}: {Message(said)}");
        }
    }

    /// <summary>Computes the <c>Authorization</c> header of a request.</summary>
    internal string Sign(string method, string host, string path, string query, string stamp)
    {
        const string Signed = "host;x-amz-content-sha256;x-amz-date";
        string day = stamp[..8], scope = $"{day}/{_credentials.Region}/s3/aws4_request";
        string canonical = $"{method}\n{path}\n{query}\nhost:{host}\nx-amz-content-sha256:{Unsigned}\nx-amz-date:{stamp}\n\n{Signed}\n"
            + Unsigned;
        string text = $"AWS4-HMAC-SHA256\n{stamp}\n{scope}\n{Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(canonical)))}";
        byte[] key = Encoding.UTF8.GetBytes("AWS4" + _credentials.Secret);
        foreach (string part in (string[])[day, _credentials.Region, "s3", "aws4_request", text])
        {
            key = HMACSHA256.HashData(key, Encoding.UTF8.GetBytes(part));
        }

        return $"AWS4-HMAC-SHA256 Credential={_credentials.KeyId}/{scope}, SignedHeaders={Signed}, "
            + $"Signature={Convert.ToHexStringLower(key)}";
    }

    private static string Message(string xml)
    {
        try
        {
            return XElement.Parse(xml).Element("Message")?.Value ?? xml;
        }
        catch (XmlException)
        {
            return xml.Length > 200 ? xml[..200] : xml;
        }
    }
}

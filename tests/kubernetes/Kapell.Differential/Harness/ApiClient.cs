using System.Net.Http.Headers;
using System.Runtime.CompilerServices;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.TestKit;

namespace Kapell.Differential.Harness;

/// <summary>Sends requests exactly as given, without Kapell's own client. Thread-safe.</summary>
internal sealed class ApiClient : IDisposable
{
    public const string Json = "application/json";
    public const string Protobuf = "application/vnd.kubernetes.protobuf";
    public const string JsonPatch = "application/json-patch+json";
    public const string MergePatch = "application/merge-patch+json";
    public const string StrategicPatch = "application/strategic-merge-patch+json";
    public const string ApplyPatch = "application/apply-patch+yaml";

    private readonly HttpClient _http;

    public ApiClient(string url, string caFile, string token)
    {
        X509ChainPolicy trust = new() { TrustMode = X509ChainTrustMode.CustomRootTrust, RevocationMode = X509RevocationMode.NoCheck };
        trust.CustomTrustStore.ImportFromPemFile(caFile);
        SocketsHttpHandler handler = new() { UseProxy = false, SslOptions = { CertificateChainPolicy = trust } };
        _http = new HttpClient(handler) { BaseAddress = new Uri(url), Timeout = Wait.Deadline };
        _http.DefaultRequestHeaders.Authorization = new AuthenticationHeaderValue("Bearer", token);
        _http.DefaultRequestHeaders.UserAgent.ParseAdd("test");
    }

    /// <summary>Returns <c>/api/v1</c> or <c>/apis/GROUP/VERSION</c>.</summary>
    public static string PathOf(string apiVersion) => (apiVersion.Contains('/') ? "/apis/" : "/api/") + apiVersion;

    public Task<Answer> GetAsync(string path) => SendAsync("GET", path);

    public Task<Answer> SendAsync(string method, string path, JsonNode? body = null, string contentType = Json) =>
        SendBytesAsync(method, path, body is null ? null : Encoding.UTF8.GetBytes(body.ToJsonString()), contentType, Json);

    public Task<Answer> GetTableAsync(string path) => SendBytesAsync("GET", path, null, Json, Json + ";as=Table;v=v1;g=meta.k8s.io");

    /// <param name="user">The user to impersonate, if any.</param>
    public async Task<Answer> SendBytesAsync(
        string method, string path, byte[]? body, string contentType, string accept, string? user = null)
    {
        using HttpRequestMessage request = new(new HttpMethod(method), path);
        request.Headers.TryAddWithoutValidation("Accept", accept);
        if (user is not null)
        {
            request.Headers.Add("Impersonate-User", user);
        }

        if (body is not null)
        {
            request.Content = new ByteArrayContent(body) { Headers = { ContentType = new MediaTypeHeaderValue(contentType) } };
        }

        try
        {
            using HttpResponseMessage response = await _http.SendAsync(request);
            response.Headers.NonValidated.TryGetValues("Warning", out HeaderStringValues warnings);
            return new Answer((int)response.StatusCode, await response.Content.ReadAsByteArrayAsync(), [.. warnings]);
        }
        catch (HttpRequestException e) when (e.HttpRequestError == HttpRequestError.ResponseEnded)
        {
            return new Answer(Answer.Aborted, Encoding.UTF8.GetBytes(e.Message), []);
        }
    }

    /// <summary>Yields a collection's existing objects and then its changes. Resumes when the server ends the watch.</summary>
    public async IAsyncEnumerable<(string Type, JsonObject Object)> WatchAsync(
        string path, [EnumeratorCancellation] CancellationToken cancellation)
    {
        string version = "0";
        char separator = path.Contains('?') ? '&' : '?';
        while (true)
        {
            using StreamReader lines = new(await _http.GetStreamAsync($"{path}{separator}watch=1&resourceVersion={version}", cancellation));
            while (await lines.ReadLineAsync(cancellation) is { } line)
            {
                JsonObject change = JsonNode.Parse(line)!.AsObject();
                Assert.True(change.Text("type") != "ERROR", $"The watch of {path} failed: {line}");
                JsonObject changed = change.Object("object")!;
                change.Remove("object");
                version = changed.Object("metadata").Text("resourceVersion");
                yield return (change.Text("type"), changed);
            }
        }
    }

    public void Dispose() => _http.Dispose();
}

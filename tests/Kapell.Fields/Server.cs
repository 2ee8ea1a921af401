using System.Net.Http.Headers;
using System.Text;
using System.Text.Json.Nodes;

namespace Kapell.Fields;

/// <summary>One of the two API servers. Its certificate is not checked: both run on loopback, started by the script.</summary>
internal sealed class Server : IDisposable
{
    private readonly HttpClient _http;

    public Server(Uri address, string token)
    {
        SocketsHttpHandler handler = new();
        handler.SslOptions.RemoteCertificateValidationCallback = static (_, certificate, _, _) => certificate is not null;
        _http = new HttpClient(handler) { BaseAddress = address, Timeout = TimeSpan.FromMinutes(2) };
        _http.DefaultRequestHeaders.Authorization = new AuthenticationHeaderValue("Bearer", token);
        _http.DefaultRequestHeaders.TryAddWithoutValidation("Accept", "application/json");
    }

    public async Task<JsonObject> GetAsync(string path)
    {
        using HttpResponseMessage response = await _http.GetAsync(path);
        string text = await response.Content.ReadAsStringAsync();
        return response.IsSuccessStatusCode ? JsonNode.Parse(text)!.AsObject()
            : throw new InvalidOperationException($"GET {path}: {(int)response.StatusCode}: {text}");
    }

    /// <summary>Creates the object as a dry run.</summary>
    /// <returns>Code 0 if the connection closed without a response, as it does when upstream's validation panics.</returns>
    public async Task<(int Code, JsonObject Body)> TryCreateAsync(string path, string json)
    {
        while (true)
        {
            using StringContent content = new(json, Encoding.UTF8, "application/json");
            try
            {
                using HttpResponseMessage response = await _http.PostAsync(path + "?dryRun=All", content);
                string text = await response.Content.ReadAsStringAsync();
                if ((int)response.StatusCode != 429)
                {
                    return ((int)response.StatusCode, JsonNode.Parse(text)!.AsObject());
                }

                await Task.Delay(response.Headers.RetryAfter?.Delta ?? TimeSpan.FromSeconds(1));
            }
            catch (HttpRequestException e) when (e.HttpRequestError == HttpRequestError.ResponseEnded)
            {
                return (0, new JsonObject { ["message"] = "no answer" });
            }
        }
    }

    public void Dispose() => _http.Dispose();
}

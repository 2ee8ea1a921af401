using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Component.Access;

/// <summary>
/// Authenticates a component's callers by a verified client certificate or by a bearer token, which the API server checks in a TokenReview.
/// </summary>
public sealed class TokenAuthenticator(KubeClient? client, bool anonymous, TimeProvider time)
{
    private const int EntriesMax = 1000;
    private static readonly GroupVersionResource Reviews = new("authentication.k8s.io", "v1", "tokenreviews");
    private readonly ConcurrentDictionary<string, (ClientIdentity? Who, DateTimeOffset Until)> _tokens = new(StringComparer.Ordinal);

    /// <summary>How long the result of a TokenReview is cached.</summary>
    public TimeSpan KeepFor { get; init; } = TimeSpan.FromMinutes(2);

    /// <summary>Authenticates a request, trying the certificate before the token.</summary>
    /// <param name="certificate">The client certificate if it has passed verification; otherwise null.</param>
    /// <param name="authorization">The value of the Authorization header; may be empty.</param>
    /// <returns>Null if the token is invalid, or if the request has no credentials and anonymous access is off.</returns>
    public async Task<ClientIdentity?> FindAsync(X509Certificate2? certificate, string authorization, CancellationToken cancellation)
    {
        if (certificate is not null && ClientIdentity.Of(certificate) is { } known)
        {
            return known;
        }

        const string Bearer = "Bearer ";
        if (authorization.StartsWith(Bearer, StringComparison.OrdinalIgnoreCase)
            && authorization[Bearer.Length..].Trim() is { Length: > 0 } token)
        {
            return await ByTokenAsync(token, cancellation); // An invalid token never falls back to anonymous.
        }

        return anonymous ? ClientIdentity.Anonymous : null;
    }

    private async Task<ClientIdentity?> ByTokenAsync(string token, CancellationToken cancellation)
    {
        if (client is null)
        {
            return null;
        }

        string key = Convert.ToBase64String(SHA256.HashData(Encoding.UTF8.GetBytes(token)));
        DateTimeOffset now = time.GetSteadyNow();
        if (_tokens.TryGetValue(key, out (ClientIdentity? Who, DateTimeOffset Until) held) && now < held.Until)
        {
            return held.Who;
        }

        JsonObject review = new()
        {
            ["apiVersion"] = "authentication.k8s.io/v1", ["kind"] = "TokenReview", ["metadata"] = new JsonObject(),
            ["spec"] = new JsonObject { ["token"] = token },
        };
        KubeObject answer = await client.CreateAsync(Reviews, "", review, cancellation);
        ClientIdentity? who = answer.Status.Bool("authenticated") ? ClientIdentity.Of(answer.Status.Get("user")) : null;
        if (_tokens.Count > EntriesMax)
        {
            _tokens.Clear();
        }

        _tokens[key] = (who, now + KeepFor);
        return who;
    }
}

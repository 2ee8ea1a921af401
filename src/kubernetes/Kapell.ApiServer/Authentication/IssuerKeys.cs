using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Transport.Tokens;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Authentication;

/// <summary>
/// The signing keys of one OIDC issuer, found through its discovery document. They are fetched on first use, after an hour, and when no
/// cached key verifies a token. While the issuer is unreachable, the cached keys stay valid.
/// </summary>
internal sealed class IssuerKeys(string issuer, string discoveryUrl, RemoteServer remote, TimeProvider time, ILogger log)
{
    private const string WellKnown = "/.well-known/openid-configuration";
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan Age = TimeSpan.FromHours(1);

    // The minimum interval between fetches, so that invalid tokens cannot flood the issuer.
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(10);

    // How long tokens wait for the hourly fetch, once. An issuer that answers in time withdraws a key before its next use.
    private static readonly TimeSpan RefreshWait = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();
    private Task? _fetching;
    private long? _triedAt;
    private volatile KeySet? _keys;

    /// <summary>Verifies the token's signature with the issuer's keys; returns the error, or null.</summary>
    public async ValueTask<string?> FaultAsync(Jwt token, CancellationToken cancellation)
    {
        if (_keys is not { } cached)
        {
            await FetchAsync(cancellation);
        }
        else if (time.GetElapsedTime(cached.FetchedAt) > Age)
        {
            Task refresh = FetchAsync(CancellationToken.None);
            cached.Refresh ??= Task.WhenAny(refresh, time.DelayAsync(RefreshWait, CancellationToken.None));
            await cached.Refresh.WaitAsync(cancellation);
        }

        if (_keys is null)
        {
            return "oidc: authenticator not initialized";
        }

        if (IsSigned(token))
        {
            return null;
        }

        await FetchAsync(cancellation);
        return IsSigned(token) ? null : "oidc: verify token: failed to verify signature: failed to verify id token signature";
    }

    /// <summary>Fetches the keys, unless the last attempt was too recent. Concurrent callers share one fetch.</summary>
    public async Task FetchAsync(CancellationToken cancellation)
    {
        Task fetching;
        lock (_gate)
        {
            if (_fetching is not { IsCompleted: false })
            {
                if (_triedAt is { } tried && time.GetElapsedTime(tried) < Pause)
                {
                    return;
                }

                _triedAt = time.GetTimestamp();
                _fetching = FetchOnceAsync();
            }

            fetching = _fetching;
        }

        await fetching.WaitAsync(cancellation);
    }

    private bool IsSigned(Jwt token) => HasNoExtension(token.Header) && token.IsSignedBy(_keys!.Keys);

    // RFC 7515, 4.1.11: an unknown critical header invalidates the signature. Upstream knows only b64 (RFC 7797).
    private static bool HasNoExtension(JsonElement header) =>
        header.Get("crit").ValueKind is JsonValueKind.Undefined or JsonValueKind.Null or JsonValueKind.Array
        && header.Items("crit").All(static name => name.ToString() == "b64")
        && header.Get("b64").ValueKind != JsonValueKind.False;

    private async Task FetchOnceAsync()
    {
        try
        {
            Uri url = new(discoveryUrl.Length > 0 ? discoveryUrl : issuer.TrimEnd('/') + WellKnown);
            JsonObject document = await remote.GetAsync(url, Patience, CancellationToken.None);
            if (document.Text("issuer") != issuer)
            {
                throw new RemoteFailedException(
                    $"issuer did not match the issuer returned by provider, expected \"{issuer}\" got \"{document.Text("issuer")}\"",
                    mayPass: false);
            }

            JsonObject set = Uri.TryCreate(document.Text("jwks_uri"), UriKind.Absolute, out Uri? keys) && keys.Scheme is "https" or "http"
                ? await remote.GetAsync(keys, Patience, CancellationToken.None)
                : throw new RemoteFailedException($"{url}: jwks_uri \"{document.Text("jwks_uri")}\" is not an HTTP URL", mayPass: false);
            _keys = new KeySet([.. (set.Array("keys") ?? []).OfType<JsonObject>().SelectMany(IssuerKey.Read)], time.GetTimestamp());
        }
        catch (RemoteFailedException e)
        {
            HttpLog.RemoteFailed(log, $"the keys of the token issuer {issuer} cannot be fetched", e.Message);
        }
    }

    private sealed record KeySet(TokenKey[] Keys, long FetchedAt)
    {
        /// <summary>Completes with the first attempt to replace these keys, or after <see cref="RefreshWait"/>.</summary>
        public Task? Refresh { get; set; }
    }
}

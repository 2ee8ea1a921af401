using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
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

    private readonly Lock _gate = new();
    private Task? _fetching;
    private long? _triedAt;
    private long _fetchedAt;
    private volatile TokenKey[]? _keys;

    /// <summary>Verifies the token's signature with the issuer's keys; returns the error, or null.</summary>
    public async ValueTask<string?> FaultAsync(Jwt token, CancellationToken cancellation)
    {
        if (_keys is null || time.GetElapsedTime(Volatile.Read(ref _fetchedAt)) > Age)
        {
            await FetchAsync(cancellation);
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

    private bool IsSigned(Jwt token) => token.IsSignedBy(_keys!);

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
            _keys = [.. (set.Array("keys") ?? []).OfType<JsonObject>().SelectMany(IssuerKey.Read)];
            Volatile.Write(ref _fetchedAt, time.GetTimestamp());
        }
        catch (RemoteFailedException e)
        {
            HttpLog.RemoteFailed(log, $"the keys of the token issuer {issuer} cannot be fetched", e.Message);
        }
    }
}

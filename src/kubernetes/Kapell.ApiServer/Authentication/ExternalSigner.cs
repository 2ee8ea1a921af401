using System.Buffers.Text;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication.Signing;
using Kapell.ApiServer.Http;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Transport.Tokens;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Authentication;

/// <summary>Signs service account tokens through the gRPC plugin of --service-account-signing-endpoint, and caches its keys.</summary>
/// <remarks>Kubernetes: pkg/serviceaccount/externaljwt/plugin</remarks>
internal sealed class ExternalSigner : ITokenSigner
{
    private const int KeyIdMax = 1024;
    private const long SecondsMin = 600;
    private const long SecondsMax = 1L << 32; // the longest lifetime that a TokenRequest can ask for
    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan RefreshMax = TimeSpan.FromDays(1);
    private static readonly string[] Algorithms = ["RS256", "ES256", "ES384", "ES512"];
    private readonly ServerOptions _options;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private readonly PluginSocket _socket;
    private readonly ExternalJWTSigner.ExternalJWTSignerClient _client;
    private readonly TaskCompletionSource _started = new(TaskCreationOptions.RunContinuationsAsynchronously);

    // Guards _fetch.
    private readonly Lock _fetching = new();
    private Task<string?> _fetch = Task.FromResult<string?>(null);
    private volatile KeySet _keys = new([], [], RetryPause);

    public ExternalSigner(ServerOptions options, TimeProvider time, ILogger log)
    {
        (_options, _time, _log) = (options, time, log);
        _socket = new PluginSocket(options.ServiceAccountSigningEndpoint, CallTimeout, time);
        _client = new ExternalJWTSigner.ExternalJWTSignerClient(_socket.Channel);
    }

    public bool CanSign => true;

    public IReadOnlyList<TokenKey> Published => _keys.Published;

    /// <summary>Set by <see cref="StartAsync"/>, before the server takes requests.</summary>
    public TimeSpan LifeMax { get; private set; }

    /// <summary>The post-start hook: reads the signer's longest token lifetime and its keys.</summary>
    /// <exception cref="StatusException">The signer does not answer, or its answer is unusable.</exception>
    public async Task StartAsync(CancellationToken cancellation)
    {
        MetadataResponse metadata = await _socket.CallAsync(c => _client.MetadataAsync(new MetadataRequest(), cancellationToken: c),
            why => Failure($"sent no metadata: {why}"), cancellation);
        long seconds = metadata.MaxTokenExpirationSeconds;
        if (seconds < SecondsMin)
        {
            throw Failure($"supports tokens of only {seconds} seconds; {SecondsMin} is the minimum");
        }

        if (_options.ServiceAccountMaxTokenExpiration.TotalSeconds > seconds)
        {
            throw Failure($"supports tokens of only {seconds} seconds; lower --service-account-max-token-expiration");
        }

        LifeMax = TimeSpan.FromSeconds(Math.Min(seconds, SecondsMax));
        await FetchAsync(cancellation);
        _started.TrySetResult();
    }

    /// <summary>Refreshes the keys as often as the signer asks. After a failure the previous keys stay in use.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        await _started.Task.WaitAsync(stopping);
        string? fault = null;
        while (true)
        {
            await _time.DelayAsync(fault is null ? _keys.RefreshAfter : RetryPause, stopping);
            fault = await RefreshAsync(stopping);
            if (fault is not null)
            {
                HttpLog.RemoteFailed(_log, "service account keys", fault);
            }
        }
    }

    public async ValueTask<string> SignAsync(JsonObject claims, CancellationToken cancellation)
    {
        string payload = Base64Url.EncodeToString(JsonBytes.Of(claims));
        SignJWTResponse answer = await _socket.CallAsync(
            c => _client.SignAsync(new SignJWTRequest { Claims = payload }, cancellationToken: c),
            why => Failure($"did not sign: {why}"), cancellation);
        Jwt token = (answer.Signature.Length > 0 ? Jwt.TryParse($"{answer.Header}.{payload}.{answer.Signature}") : null)
            ?? throw Failure("sent a malformed header or signature");
        if (token.Header.Text("typ") != "JWT" || token.KeyId.Length is 0 or > KeyIdMax || !Algorithms.Contains(token.Algorithm)
            || token.Header.EnumerateObject().Any(static field => field.Name is not ("typ" or "kid" or "alg")))
        {
            throw Failure($"sent an invalid header: it must have only typ JWT, a kid, and an alg of {string.Join(", ", Algorithms)}");
        }

        KeySet keys = await KeysForAsync(token.KeyId, cancellation);
        return keys.All.Except(keys.Published).Any(k => k.Id == token.KeyId)
            ? throw Failure($"signed with the key {token.KeyId}, which is excluded from OIDC discovery") : token.Text;
    }

    public async ValueTask<bool> VerifyAsync(Jwt token, CancellationToken cancellation) =>
        token.IsSignedBy((await KeysForAsync(token.KeyId, cancellation)).All);

    /// <summary>Returns the keys, refreshed first if the key ID is unknown: the signer may have rotated its key.</summary>
    private async ValueTask<KeySet> KeysForAsync(string id, CancellationToken cancellation)
    {
        if (id.Length > 0 && !_keys.All.Any(k => k.Id == id))
        {
            // Anybody can send an unknown key ID, so only the periodic refresh logs failures.
            await RefreshAsync(cancellation);
        }

        return _keys;
    }

    /// <summary>Fetches the keys. Concurrent callers share one call, which none of them can cancel.</summary>
    /// <returns>The error, or null.</returns>
    private Task<string?> RefreshAsync(CancellationToken cancellation)
    {
        lock (_fetching)
        {
            _fetch = _fetch.IsCompleted ? TryFetchAsync() : _fetch;
            return _fetch.WaitAsync(cancellation);
        }
    }

    private async Task<string?> TryFetchAsync()
    {
        try
        {
            await FetchAsync(CancellationToken.None);
            return null;
        }
        catch (StatusException e)
        {
            return e.Message;
        }
    }

    private async Task FetchAsync(CancellationToken cancellation)
    {
        FetchKeysResponse answer = await _socket.CallAsync(c => _client.FetchKeysAsync(new FetchKeysRequest(), cancellationToken: c),
            why => Failure($"sent no keys: {why}"), cancellation);
        if (answer.Keys.Count == 0 || answer.RefreshHintSeconds <= 0)
        {
            throw Failure("must send at least one key and a positive refresh_hint_seconds");
        }

        TokenKey[] all = [.. answer.Keys.Select(Read)];
        _keys = new KeySet(all, [.. all.Where((_, i) => !answer.Keys[i].ExcludeFromOidcDiscovery)],
            TimeSpan.FromSeconds(Math.Min(answer.RefreshHintSeconds, RefreshMax.TotalSeconds)));
    }

    private TokenKey Read(Key key)
    {
        if (key.KeyId.Length is 0 or > KeyIdMax)
        {
            throw Failure($"sent a key whose ID is empty or longer than {KeyIdMax} characters");
        }

        try
        {
            PublicKey parsed = PublicKey.CreateFromSubjectPublicKeyInfo(key.Key_.Span, out _);
            return new TokenKey((AsymmetricAlgorithm?)parsed.GetRSAPublicKey() ?? parsed.GetECDsaPublicKey()
                ?? throw new CryptographicException("it must be RSA or ECDSA"), key.KeyId);
        }
        catch (CryptographicException e)
        {
            throw Failure($"sent the invalid key {key.KeyId}: {e.Message}");
        }
    }

    private StatusException Failure(string what) =>
        new(Status.InternalError($"the token signer at {_options.ServiceAccountSigningEndpoint} {what}"));

    private sealed record KeySet(IReadOnlyList<TokenKey> All, IReadOnlyList<TokenKey> Published, TimeSpan RefreshAfter);
}

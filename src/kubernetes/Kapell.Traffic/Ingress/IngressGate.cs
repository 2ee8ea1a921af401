using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Steps;
using Kapell.Transport.Polling;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Ingress;

/// <summary>Decides whether a request passes the guards of its route.</summary>
/// <param name="securePort">The port for HTTPS; 0 if there is none.</param>
internal sealed class IngressGate(int securePort, BackendClients clients, TimeProvider time) : IStepServices, IDisposable
{
    public const string ChallengePrefix = "/.well-known/acme-challenge/";
    private const int LoginBytesMax = 512;
    private const int VerifiedMax = 4096;

    // Maps a password hash to the SHA-256 of the login that matched it, so that only the first request pays for bcrypt.
    private readonly ConcurrentDictionary<string, byte[]> _verified = new(StringComparer.Ordinal);

    // One hash at a time: a brute-force attack must not occupy all processors.
    private readonly SemaphoreSlim _hashing = new(1);

    public TimeProvider Time => time;

    public HttpMessageInvoker Client => clients.Authentication;

    public ClientLimits Limits { get; } = new(time);

    /// <summary>Runs the steps of a backend's guards. Returns null if the request may pass.</summary>
    public async ValueTask<Answer?> RefusalAsync(Visit visit, IngressBackend backend)
    {
        IReadOnlyList<IngressGuard> guards = backend.Guards;
        if (guards.Any(static g => g.Faults.Count > 0))
        {
            return new Answer(StatusCodes.Status503ServiceUnavailable, "this route is not served: the events of its ingress say why");
        }

        // A CA asks over plain HTTP and has no login. Only a rule for challenges drops the login, never the application's own rule.
        SentTarget sent = SentTarget.Of(visit.Context);
        bool isChallenge = IsChallenge(visit.Request, sent)
            && (backend.Scope?.IsForChallenges == true || !guards.Any(static g => g.HasLogin));
        if (!visit.ClaimsHttps && !isChallenge && guards.Any(static g => g.NeedsHttps))
        {
            const string Text = "this route needs HTTPS";
            if (backend.Tuning.Dialect == Dialect.Traefik && !guards.Any(static g => g.HasLogin))
            {
                return new Answer(StatusCodes.Status404NotFound, Text); // Traefik has no router for such an Ingress on its plain port.
            }

            return securePort == 0 ? new Answer(StatusCodes.Status403Forbidden, Text)
                : visit.Redirect(StatusCodes.Status308PermanentRedirect, HttpsRedirect.UrlOf(visit.Request, securePort, sent), Text);
        }

        foreach (RequestStep step in guards.SelectMany(static g => g.Steps))
        {
            if (isChallenge && (step.IsLogin || step is HttpsRedirect))
            {
                continue;
            }

            if (step.MayBlock)
            {
                await PolledSockets.LeaveLoop();
            }

            if (await step.RunAsync(visit) is { } answer)
            {
                return answer;
            }
        }

        return null;
    }

    public void Dispose() => _hashing.Dispose();

    public async ValueTask<string?> AuthenticateAsync(PasswordFile passwords, string authorization, CancellationToken cancellation)
    {
        const string Scheme = "Basic ";
        byte[] login = new byte[LoginBytesMax];
        if (!authorization.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase)
            || !Convert.TryFromBase64String(authorization[Scheme.Length..], login, out int length)
            || Encoding.UTF8.GetString(login, 0, length).Split(':', 2) is not [var user, var password]
            || passwords.HashOf(user) is not { } hash)
        {
            return null;
        }

        byte[] digest = SHA256.HashData(login.AsSpan(0, length));
        if (_verified.TryGetValue(hash, out byte[]? known) && CryptographicOperations.FixedTimeEquals(known, digest))
        {
            return user;
        }

        await PolledSockets.LeaveLoop();
        await _hashing.WaitAsync(cancellation);
        try
        {
            if (!PasswordFile.Matches(hash, password))
            {
                return null;
            }

            if (_verified.Count >= VerifiedMax)
            {
                _verified.Clear();
            }

            _verified[hash] = digest;
            return user;
        }
        finally
        {
            _hashing.Release();
        }
    }

    private static bool IsChallenge(HttpRequest request, SentTarget sent) => HttpMethods.IsGet(request.Method) && sent.Query.Length == 0
        && sent.Path.StartsWith(ChallengePrefix, StringComparison.Ordinal)
        && sent.Path[ChallengePrefix.Length..].All(static c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_');
}

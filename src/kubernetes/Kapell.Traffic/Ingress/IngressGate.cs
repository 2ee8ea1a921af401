using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Kapell.Base;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Ingress;

/// <summary>Decides whether a request passes the guards of its route.</summary>
/// <param name="securePort">The port for HTTPS; 0 if there is none.</param>
internal sealed class IngressGate(int securePort, BackendClients clients, TimeProvider time) : IStepServices
{
    public const string ChallengePrefix = "/.well-known/acme-challenge/";
    private const int LoginBytesMax = 512;
    private const int VerifiedMax = 4096;

    // Maps a password hash to the SHA-256 of the login that matched it, so that only the first request pays for bcrypt.
    private readonly ConcurrentDictionary<string, byte[]> _verified = new(StringComparer.Ordinal);

    // One hash at a time: a brute-force attack must not occupy all processors.
    private readonly FairQueue _hashing = new(ofTenant: 1, ofAll: 1, TimeSpan.FromSeconds(30), time);

    /// <summary>The queue for regular expressions. One tenant gets at most half of the processors.</summary>
    public FairQueue Matching { get; } =
        new(Math.Max(1, Environment.ProcessorCount / 2), Math.Max(2, Environment.ProcessorCount), TimeSpan.FromSeconds(2), time);

    public int SecurePort { get; set; } = securePort;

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

            return SecurePort == 0 ? new Answer(StatusCodes.Status403Forbidden, Text)
                : visit.Redirect(StatusCodes.Status308PermanentRedirect, HttpsRedirect.UrlOf(visit.Request, SecurePort, sent), Text);
        }

        foreach (RequestStep step in guards.SelectMany(static g => g.Steps))
        {
            if (isChallenge && (step.IsLogin || step is HttpsRedirect))
            {
                continue;
            }

            if (await (step.MayBlock ? RunInTurnAsync(step, visit) : step.RunAsync(visit)) is { } answer)
            {
                return answer;
            }
        }

        return null;
    }

    public async ValueTask<string?> AuthenticateAsync(PasswordFile passwords, Visit visit)
    {
        const string Scheme = "Basic ";
        string authorization = visit.Authorization;
        byte[] login = new byte[LoginBytesMax];
        if (!authorization.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase)
            || !GoBase64.TryDecode(authorization[Scheme.Length..], login, out int length)
            || Encoding.UTF8.GetString(login, 0, length).Split(':', 2) is not [var user, var password]
            || passwords.HashOf(user) is not { } hash)
        {
            return null;
        }

        byte[] digest = SHA256.HashData(login.AsSpan(0, length));
        bool IsVerified() => _verified.TryGetValue(hash, out byte[]? known) && CryptographicOperations.FixedTimeEquals(known, digest);
        bool Verify()
        {
            if (!IsVerified() && !PasswordFile.Matches(hash, password))
            {
                return false;
            }

            if (_verified.Count >= VerifiedMax)
            {
                _verified.Clear();
            }

            _verified[hash] = digest;
            return true;
        }

        return IsVerified() || await _hashing.RunAsync(visit.Context, visit.Tenant, Verify) ? user : null;
    }

    private async ValueTask<Answer?> RunInTurnAsync(RequestStep step, Visit visit) =>
        await await Matching.RunAsync(visit.Context, visit.Tenant, () => step.RunAsync(visit).AsTask());

    private static bool IsChallenge(HttpRequest request, SentTarget sent) => HttpMethods.IsGet(request.Method) && sent.Query.Length == 0
        && sent.Path.StartsWith(ChallengePrefix, StringComparison.Ordinal)
        && sent.Path[ChallengePrefix.Length..].All(static c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_');
}

using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Kapell.Transport.Polling;
using Microsoft.AspNetCore.Http;

namespace Kapell.Network.Ingress;

/// <summary>Decides whether a request passes the guards of its route.</summary>
/// <param name="securePort">The port for HTTPS; 0 if there is none.</param>
internal sealed class IngressGate(int securePort, BackendClients clients, TimeProvider time) : IDisposable
{
    private const int LoginBytesMax = 512;
    private const int VerifiedMax = 4096;
    private const int HttpsPort = 443;

    // Maps a password hash to the SHA-256 of the login that matched it, so that only the first request pays for bcrypt.
    private readonly ConcurrentDictionary<string, byte[]> _verified = new(StringComparer.Ordinal);

    // One hash at a time: a brute-force attack must not occupy all processors.
    private readonly SemaphoreSlim _hashing = new(1);

    /// <summary>Returns null if the request may pass. Else returns the response's status and text, and has set its headers.</summary>
    public async ValueTask<(int Code, string Text)?> RefusalAsync(HttpContext context, IReadOnlyList<IngressGuard> guards)
    {
        HttpRequest request = context.Request;
        if (guards.Any(static g => g.Faults.Count > 0))
        {
            return (StatusCodes.Status503ServiceUnavailable, "this route is not served: the events of its ingress say why");
        }

        if (!guards.All(g => g.Admits(context.Connection.RemoteIpAddress)))
        {
            return (StatusCodes.Status403Forbidden, "your address may not use this route");
        }

        // Behind a proxy that ends TLS, a redirect would loop. A client that forges the header exposes only its own request.
        if (guards.Any(static g => g.NeedsHttps) && !request.IsHttps && request.Headers["X-Forwarded-Proto"] != "https")
        {
            if (securePort == 0)
            {
                return (StatusCodes.Status403Forbidden, "this route needs HTTPS");
            }

            HostString host = securePort == HttpsPort ? new(request.Host.Host) : new(request.Host.Host, securePort);
            context.Response.Headers.Location = $"https://{host}{SentTarget.Of(context)}";
            return (StatusCodes.Status308PermanentRedirect, "this route needs HTTPS");
        }

        if (guards.Select(static g => g.Redirect).FirstOrDefault(static r => r is not null) is (int code, string url))
        {
            context.Response.Headers.Location = ForwardAuthentication.Expand(url, context, request.Host.ToUriComponent());
            return (code, "");
        }

        string authorization = request.Headers.Authorization.ToString();
        foreach (PasswordFile passwords in guards.Select(static g => g.Passwords).OfType<PasswordFile>())
        {
            if (!await IsKnownAsync(passwords, authorization, context.RequestAborted))
            {
                context.Response.Headers.WWWAuthenticate = $"Basic realm=\"{passwords.Realm}\"";
                return (StatusCodes.Status401Unauthorized, "this route needs a user name and password");
            }

            request.Headers.Remove("Authorization"); // The backend does not get the password, as with ingress-nginx.
        }

        foreach (ForwardAuthentication forward in guards.Select(static g => g.Forward).OfType<ForwardAuthentication>())
        {
            if (await forward.RefusalAsync(context, clients.Authentication, time) is { } refusal)
            {
                return refusal;
            }
        }

        return null;
    }

    public void Dispose() => _hashing.Dispose();

    private async ValueTask<bool> IsKnownAsync(PasswordFile passwords, string authorization, CancellationToken cancellation)
    {
        const string Scheme = "Basic ";
        byte[] login = new byte[LoginBytesMax];
        if (!authorization.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase)
            || !Convert.TryFromBase64String(authorization[Scheme.Length..], login, out int length)
            || Encoding.UTF8.GetString(login, 0, length).Split(':', 2) is not [var user, var password]
            || passwords.HashOf(user) is not { } hash)
        {
            return false;
        }

        byte[] digest = SHA256.HashData(login.AsSpan(0, length));
        if (_verified.TryGetValue(hash, out byte[]? known) && CryptographicOperations.FixedTimeEquals(known, digest))
        {
            return true;
        }

        await PolledSockets.LeaveLoop();
        await _hashing.WaitAsync(cancellation);
        try
        {
            if (!PasswordFile.Matches(hash, password))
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
        finally
        {
            _hashing.Release();
        }
    }
}

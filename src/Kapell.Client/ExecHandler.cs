using System.Net;
using System.Net.Http.Headers;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Client;

/// <summary>Sends requests with the credentials of an exec plugin, which are cached until they expire or the server answers 401.</summary>
/// <param name="open">Opens connections with a client certificate, or without one.</param>
internal sealed class ExecHandler(ExecPlugin plugin, Func<X509Certificate2?, HttpMessageHandler> open, TimeProvider time)
    : HttpMessageHandler
{
    /// <summary>How early credentials count as expired, so that they do not expire on their way to the server.</summary>
    private static readonly TimeSpan Margin = TimeSpan.FromSeconds(10);
    private readonly SemaphoreSlim _running = new(1, 1); // one run of the plugin at a time; guards the writes of the fields below
    private volatile Login? _current;
    private HttpMessageInvoker? _retired;

    protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        Login login = _current is { } known && IsValid(known) ? known : await LogInAsync(cancellationToken).OffContext();
        if (login.Token.Length > 0)
        {
            request.Headers.Authorization ??= new AuthenticationHeaderValue("Bearer", login.Token);
        }

        HttpResponseMessage response = await login.Connections.SendAsync(request, cancellationToken).OffContext();
        if (response.StatusCode == HttpStatusCode.Unauthorized)
        {
            login.IsRefused = true;
        }

        return response;
    }

    protected override void Dispose(bool disposing)
    {
        _current?.Connections.Dispose();
        _retired?.Dispose();
        base.Dispose(disposing);
    }

    private bool IsValid(Login login) => !login.IsRefused && time.GetUtcNow() + Margin < login.Expiry;

    private async Task<Login> LogInAsync(CancellationToken cancellation)
    {
        await _running.WaitAsync(cancellation).OffContext();
        try
        {
            return _current is { } fresh && IsValid(fresh) ? fresh : _current = Read(await plugin.RunAsync(time, cancellation)
                .OffContext());
        }
        finally
        {
            _running.Release();
        }
    }

    private Login Read(JsonElement status)
    {
        string token = status.Text("token"), certificate = status.Text("clientCertificateData");
        if (token.Length + certificate.Length == 0 || token.Any(char.IsControl))
        {
            throw plugin.Failure("printed neither a valid token nor a client certificate");
        }

        DateTimeOffset expiry = DateTimeOffset.MaxValue;
        if (status.Has("expirationTimestamp")
            && (status.Text("expirationTimestamp").Length == 0 || !status.Get("expirationTimestamp").TryGetDateTimeOffset(out expiry)))
        {
            throw plugin.Failure("printed an expirationTimestamp that is not RFC 3339");
        }

        if (_current is { } old && old.Certificate == certificate)
        {
            return new Login(token, certificate, expiry, old.Connections);
        }

        // A connection keeps the certificate of its handshake, so a new certificate needs new connections. The old ones are closed one
        // change later: a request may be about to use them.
        HttpMessageInvoker connections = new(open(certificate.Length == 0 ? null : Load(certificate, status.Text("clientKeyData"))));
        _retired?.Dispose();
        _retired = _current?.Connections;
        return new Login(token, certificate, expiry, connections);
    }

    private X509Certificate2 Load(string certificate, string key)
    {
        try
        {
            return TlsCertificate.FromPem(certificate, key);
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            throw plugin.Failure($"printed an unusable certificate or key: {e.Message}");
        }
    }

    private sealed class Login(string token, string certificate, DateTimeOffset expiry, HttpMessageInvoker connections)
    {
        public volatile bool IsRefused;

        public string Token => token;

        public string Certificate => certificate;

        public DateTimeOffset Expiry => expiry;

        public HttpMessageInvoker Connections => connections;
    }
}

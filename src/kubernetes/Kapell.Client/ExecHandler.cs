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

    /// <summary>How long a plugin may run. A login in a browser outlasts the deadline of the request that began it.</summary>
    private static readonly TimeSpan LoginMax = TimeSpan.FromMinutes(5);
    private readonly CancellationTokenSource _disposed = new();
    private readonly Lock _lock = new(); // guards _run, whose task alone writes the fields after it
    private Task<Login>? _run;
    private volatile Login? _current;
    private HttpMessageInvoker? _retired;

    protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        Login login = _current is { } known && IsValid(known) ? known : await Run().WaitAsync(cancellationToken).OffContext();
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
        _disposed.Cancel();
        _current?.Connections.Dispose();
        _retired?.Dispose();
        base.Dispose(disposing);
    }

    private bool IsValid(Login login) => !login.IsRefused && time.GetUtcNow() + Margin < login.Expiry;

    private Task<Login> Run()
    {
        lock (_lock)
        {
            return _run is { IsCompleted: false } || (_run is { IsCompletedSuccessfully: true } && IsValid(_run.Result)) ? _run
                : _run = LogInAsync();
        }
    }

    private async Task<Login> LogInAsync()
    {
        using CancellationTokenSource patience = new(LoginMax, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(patience.Token, _disposed.Token);
        try
        {
            return _current = Read(await plugin.RunAsync(time, either.Token).OffContext());
        }
        catch (OperationCanceledException) when (patience.IsCancellationRequested)
        {
            throw plugin.Failure($"has not finished after {LoginMax.TotalMinutes} minutes");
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

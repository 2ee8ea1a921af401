using System.Net;
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using Kapell.Transport.Tls;

namespace Kapell.Etcd.Server.Peers;

/// <summary>
/// Creates the HTTP client for other members, which presents the peer certificate and verifies theirs against the peer CA.
/// </summary>
internal static class PeerClient
{
    // Includes the TLS handshake, which can take seconds on a busy machine. A shorter timeout would only restart it.
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(10);

    // Ignores a name mismatch for Unix domain sockets, which have no host name.
    private static SslPolicyErrors OfSocket(object sender, SslPolicyErrors errors) =>
        (sender as SslStream)?.TargetHostName.StartsWith(PeerAddress.SocketHost, StringComparison.Ordinal) == true
            ? errors & ~SslPolicyErrors.RemoteCertificateNameMismatch
            : errors;

    /// <param name="silenceMax">
    /// How long sent data may stay unacknowledged before the connection fails. Without this limit, TCP's exponential back-off doubles the
    /// length of a short partition.
    /// </param>
    /// <param name="from">The local source address; null lets the kernel choose.</param>
    public static HttpClient Create(TlsSettings? tls, TimeSpan silenceMax, IPAddress? from)
    {
        if (tls is null)
        {
            return new HttpClient(HandlerOf(silenceMax, from)) { Timeout = Timeout.InfiniteTimeSpan };
        }

        RenewingHandler handler = new(() => tls.ClientCertificate, shown =>
        {
            SocketsHttpHandler made = HandlerOf(silenceMax, from);
            made.SslOptions = new SslClientAuthenticationOptions
            {
                ClientCertificateContext = shown,
                RemoteCertificateValidationCallback = (sender, certificate, sent, errors) =>
                    certificate is X509Certificate2 given && tls.IsTrustedServer(given, sent, OfSocket(sender, errors)),
            };
            return made;
        });
        return new HttpClient(handler) { Timeout = Timeout.InfiniteTimeSpan };
    }

    private static SocketsHttpHandler HandlerOf(TimeSpan silenceMax, IPAddress? from) => new()
    {
        ConnectTimeout = ConnectTimeout,
        UseProxy = false,
        UseCookies = false,
        AllowAutoRedirect = false,
        PooledConnectionIdleTimeout = TimeSpan.FromSeconds(30),
        ConnectCallback = (context, cancellation) => PeerAddress.ConnectAsync(context, silenceMax, from, cancellation),
    };
}

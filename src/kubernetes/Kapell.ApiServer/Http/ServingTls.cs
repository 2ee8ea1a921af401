using System.Net;
using System.Net.Security;
using Kapell.Component.Access;
using Kapell.Component.Ports;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Http;

/// <summary>Configures the server's TLS: serving certificates and client certificate verification.</summary>
internal static class ServingTls
{
    private static readonly string[] UsualNames =
        ["localhost", "kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local", "127.0.0.1"];

    /// <summary>
    /// Creates the HTTPS listener. The handshake accepts any client certificate, and stores the verification result on the connection for
    /// the authenticators.
    /// </summary>
    public static HttpsListener Listener(ServerOptions options, TimeProvider time, ILogger log)
    {
        ClientCertificates clients = new(options, time, log);
        ServingCertificates certificates = new(CertificateOf(options, time, log), options.Listener.Named, log);
        return new HttpsListener(options.Listener, options.Tls, certificates, (connection, handshake) =>
        {
            if (clients.Wanted)
            {
                ClientHandshake.Ask(handshake, (shown, chain) => Admit(connection, clients.Judge(shown, chain), options.Hooks));
            }
        });
    }

    private static void Admit(ConnectionContext connection, CallerCertificate caller, EmbeddingHooks? hooks)
    {
        connection.Features.Set(caller);
        if (caller.Fault is null && hooks?.WhenRevoked is { } whenRevoked)
        {
            CancellationTokenRegistration revocation = whenRevoked(caller.Subject).Register(connection.Abort);
            connection.ConnectionClosed.Register(() => revocation.Unregister());
        }
    }

    // Kubernetes: apiserver/pkg/server/options MaybeDefaultWithSelfSignedCerts
    private static Func<SslStreamCertificateContext> CertificateOf(ServerOptions options, TimeProvider time, ILogger log)
    {
        if (options.TlsCertFile.Length > 0)
        {
            return ServingCertificates.Follow("--tls-cert-file", options.TlsCertFile, options.TlsPrivateKeyFile, log);
        }

        if (options.CertDir.Length == 0)
        {
            throw new InvalidOperationException(
                "no serving certificate: give --tls-cert-file and --tls-private-key-file, or --cert-dir for a self-signed one");
        }

        string[] names = IPAddress.TryParse(options.AdvertiseAddress, out _) ? [.. UsualNames, options.AdvertiseAddress] : UsualNames;
        (string cert, string key) = SelfSigned.KeepIn(options.CertDir, "apiserver", "kube-apiserver", names, time.GetUtcNow());
        return ServingCertificates.Follow("--cert-dir", cert, key, log);
    }
}

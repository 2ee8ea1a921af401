using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Lifecycle;

namespace Kapell.Cluster.Servers;

/// <summary>Observes <see cref="Survey.Rekeyed"/>. The certificates are not verified, so the result only explains and refuses.</summary>
internal sealed class PeerKeys(ClusterLayout layout, TimeProvider time)
{
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(1.5);

    public async Task<IReadOnlyList<string>> FindRekeyedAsync(IEnumerable<KnownServer> silent, CancellationToken stopping)
    {
        // The link to the present CA is signed by the one before. A server that still uses that one is itself out of date.
        HashSet<string?> known = [];
        foreach (string file in ((string[])["etcd-server.crt", NextKeys.LinkFile("etcd-ca")]).Select(layout.PkiFile).Where(File.Exists))
        {
            using X509Certificate2 own = X509Certificate2.CreateFromPem(await File.ReadAllTextAsync(file, stopping));
            known.Add(SignerOf(own));
        }

        (string Name, string? Signer)[] found =
            await Task.WhenAll(silent.Select(async server => (server.Name, await AskSignerAsync(new Uri(server.Url), stopping))));
        return [.. found.Where(server => server.Signer is not null && !known.Contains(server.Signer)).Select(static server => server.Name)];
    }

    private static string? SignerOf(X509Certificate2? certificate) =>
        certificate?.Extensions.OfType<X509AuthorityKeyIdentifierExtension>().FirstOrDefault()?.KeyIdentifier is { } id
            ? Convert.ToHexString(id.Span)
            : null;

    /// <returns>Null if the server presents no certificate in time.</returns>
    private async Task<string?> AskSignerAsync(Uri server, CancellationToken stopping)
    {
        string? signer = null;
        SslClientAuthenticationOptions handshake = new()
        {
            TargetHost = server.IdnHost,
            CertificateChainPolicy =
                new X509ChainPolicy { DisableCertificateDownloads = true, RevocationMode = X509RevocationMode.NoCheck },
            RemoteCertificateValidationCallback = (_, certificate, _, _) =>
            {
                signer = SignerOf(certificate as X509Certificate2);
                return false;
            },
        };
        using CancellationTokenSource deadline = new(AnswersWithin, time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        try
        {
            using TcpClient connection = new();
            await connection.ConnectAsync(server.IdnHost, server.Port, deadline.Token);
            await using SslStream tls = new(connection.GetStream());
            await tls.AuthenticateAsClientAsync(handshake, deadline.Token);
        }
        catch (Exception e) when (e is AuthenticationException or SocketException || Polling.IsTransient(e, stopping))
        {
            // The callback ends every handshake once it has seen the certificate.
        }

        return signer;
    }
}

using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Transport.Tls;

/// <summary>
/// The self-signed certificate of --auto-tls, which gives encryption but no authentication. It is stored in the data directory and reused
/// while valid.
/// </summary>
/// <remarks>etcd: client/pkg/transport/listener.go SelfCert</remarks>
internal static class AutoTls
{
    private static readonly TimeSpan RenewBefore = TimeSpan.FromDays(1);

    /// <exception cref="IOException">The directory cannot be written.</exception>
    public static ServerTls Ensure(string directory, IEnumerable<string> urls, int years, ServerTls rules, DateTimeOffset now)
    {
        string certFile = Path.Combine(directory, "cert.pem");
        string keyFile = Path.Combine(directory, "key.pem");
        if (!IsGood(certFile, keyFile, now))
        {
            Directory.CreateDirectory(directory);
            using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
            using X509Certificate2 certificate = Make(key, urls, years, now);
            DurableFile.WriteText(keyFile, key.ExportECPrivateKeyPem());
            DurableFile.WriteText(certFile, certificate.ExportCertificatePem(), DurableFile.Public);
        }

        return rules with { CertFile = certFile, KeyFile = keyFile, IsSelfSigned = true };
    }

    private static bool IsGood(string certFile, string keyFile, DateTimeOffset now)
    {
        if (!File.Exists(certFile) || !File.Exists(keyFile))
        {
            return false;
        }

        using X509Certificate2 certificate = X509CertificateLoader.LoadCertificateFromFile(certFile);
        return certificate.NotAfter.ToUniversalTime() > (now + RenewBefore).UtcDateTime;
    }

    private static X509Certificate2 Make(ECDsa key, IEnumerable<string> urls, int years, DateTimeOffset now)
    {
        IEnumerable<string> hosts = urls.Where(static u => ListenAddress.SocketPath(u) is null)
            .Select(static u => new Uri(u).Host.Trim('[', ']')).Distinct();
        CertificateRequest request = ServingCertificate.Request("O=etcd", hosts, key, isAuthority: true);
        request.CertificateExtensions.Add(new X509KeyUsageExtension(
            X509KeyUsageFlags.DigitalSignature | X509KeyUsageFlags.KeyEncipherment | X509KeyUsageFlags.KeyCertSign, critical: true));
        request.CertificateExtensions.Add(
            new X509EnhancedKeyUsageExtension([new Oid("1.3.6.1.5.5.7.3.1"), new Oid("1.3.6.1.5.5.7.3.2")], false));
        return request.CreateSelfSigned(now.AddMinutes(-5), now.AddYears(Math.Max(1, years)));
    }
}

using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Component.Access;

/// <summary>Creates self-signed serving certificates for ports that have no configured certificate.</summary>
public static class SelfSigned
{
    /// <summary>Creates an in-memory certificate with an ECDSA P-256 key, valid for one year.</summary>
    /// <param name="subject">The common name.</param>
    /// <param name="names">The server's DNS names and IP addresses, for the subject alternative names.</param>
    public static X509Certificate2 Make(string subject, IEnumerable<string> names, DateTimeOffset now)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = ServingCertificate.Request($"CN={subject}", names, key, isAuthority: false);
        return TlsCertificate.Prepare(request.CreateSelfSigned(now.AddHours(-1), now.AddYears(1)));
    }

    /// <summary>
    /// Returns the paths of NAME.crt and NAME.key in a folder, creating both unless both exist. The certificate is its own CA.
    /// </summary>
    /// <exception cref="FlagException">The folder cannot be written.</exception>
    public static (string Cert, string Key) KeepIn(
        string folder, string name, string subject, IEnumerable<string> names, DateTimeOffset now)
    {
        (string certFile, string keyFile) = (Path.Combine(folder, name + ".crt"), Path.Combine(folder, name + ".key"));
        if (File.Exists(certFile) && File.Exists(keyFile))
        {
            return (certFile, keyFile);
        }

        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = ServingCertificate.Request($"CN={subject}", names, key, isAuthority: true);
        using X509Certificate2 made = request.CreateSelfSigned(now.AddHours(-1), now.AddYears(1));
        try
        {
            Directory.CreateDirectory(folder);
            DurableFile.WriteText(certFile, made.ExportCertificatePem(), DurableFile.Public);
            DurableFile.WriteText(keyFile, key.ExportPkcs8PrivateKeyPem());
            return (certFile, keyFile);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new FlagException($"--cert-dir: {e.Message.TrimEnd('.')}; name a writable folder, or give --tls-cert-file");
        }
    }
}

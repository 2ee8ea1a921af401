using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Kapell.Base;

/// <summary>Loads certificates with their private keys in a form that TLS can use on every platform.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class TlsCertificate
{
    /// <summary>Loads a TLS certificate and its private key from PEM.</summary>
    /// <exception cref="CryptographicException">The certificate or key is malformed.</exception>
    /// <exception cref="ArgumentException">The key does not match the certificate.</exception>
    public static X509Certificate2 FromPem(string certificate, string key) => Prepare(X509Certificate2.CreateFromPem(certificate, key));

    /// <summary>
    /// Loads a TLS certificate and its private key from PEM files. Two files cannot be replaced atomically, so a certificate in the key's
    /// file counts while the other one does not match.
    /// </summary>
    /// <inheritdoc cref="FromPem"/>
    public static X509Certificate2 FromPemFile(string certificateFile, string keyFile)
    {
        try
        {
            return Prepare(X509Certificate2.CreateFromPemFile(certificateFile, keyFile));
        }
        catch (Exception e) when (e is ArgumentException or CryptographicException && HasCertificate(keyFile))
        {
            return Prepare(X509Certificate2.CreateFromPemFile(keyFile));
        }
    }

    private static bool HasCertificate(string file)
    {
        X509Certificate2Collection found = [];
        found.ImportFromPemFile(file);
        return found.Count > 0;
    }

    /// <summary>
    /// Returns the certificate in a form that the platform's TLS library accepts. The argument may be disposed: use only the result.
    /// </summary>
    public static X509Certificate2 Prepare(X509Certificate2 certificate)
    {
        if (Platform.IsLinux || OperatingSystem.IsMacOS())
        {
            return certificate;
        }

        // Windows' SChannel cannot use ephemeral in-memory keys. A key loaded from PKCS #12 stays in the user's key store until the
        // certificate is disposed.
        using (certificate)
        {
            return X509CertificateLoader.LoadPkcs12(certificate.Export(X509ContentType.Pkcs12), null);
        }
    }
}

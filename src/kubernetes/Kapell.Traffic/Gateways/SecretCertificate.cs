using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Traffic.Gateways;

/// <summary>The certificate of a TLS Secret. Its key and chain are loaded at the first use, which is slow. Thread-safe.</summary>
internal sealed class SecretCertificate
{
    /// <summary>A larger key would let any visitor's handshake stall all sites.</summary>
    private const int RsaBitsMax = 8192;

    private readonly Lazy<SslStreamCertificateContext?> _context;
    private readonly Lazy<Task<SslStreamCertificateContext?>> _loading;

    public SecretCertificate(X509Certificate2 certificate, Func<SslStreamCertificateContext?> load)
    {
        (TargetCertificate, _context) = (certificate, new(load));
        _loading = new(() => Task.Run(() => _context.Value));
    }

    /// <summary>The first certificate of <c>tls.crt</c>.</summary>
    public X509Certificate2 TargetCertificate { get; }

    public string SecretUid { get; private init; } = "";

    /// <returns>Null if the Secret has no certificate. Keep the result: TLS sessions resume only with the same one.</returns>
    public static SecretCertificate? Read(KubeObject secret) => OrNull(() =>
        new SecretCertificate(X509Certificate2.CreateFromPem(Text(secret, "tls.crt")), () => OrNull(() => Load(secret)))
        {
            SecretUid = secret.Uid,
        });

    /// <summary>True if a certificate and its key can be served. Loads both.</summary>
    public static bool IsValid(SecretCertificate certificate) => certificate._context.Value is not null;

    /// <summary>Loads the key and chain off the threads that poll sockets.</summary>
    /// <returns>Null if they are invalid.</returns>
    public Task<SslStreamCertificateContext?> LoadAsync() => _loading.Value;

    private static SslStreamCertificateContext? Load(KubeObject secret)
    {
        string pem = Text(secret, "tls.crt");
        X509Certificate2Collection chain = [];
        chain.ImportFromPem(pem);
        using RSA? rsa = chain[0].GetRSAPublicKey();
        if (rsa?.KeySize > RsaBitsMax)
        {
            return null;
        }

        // Offline, because a tenant's certificate could name any URL for its issuer or for OCSP.
        return SslStreamCertificateContext.Create(TlsCertificate.FromPem(pem, Text(secret, "tls.key")), chain, offline: true);
    }

    private static T? OrNull<T>(Func<T?> read)
        where T : class
    {
        try
        {
            return read();
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return null; // Hosts of an invalid Secret get the default certificate; other hosts are unaffected.
        }
    }

    private static string Text(KubeObject secret, string key) =>
        Encoding.ASCII.GetString(GoBase64.Decode(secret.Root.Get("data").Text(key)));
}

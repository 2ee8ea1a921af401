using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Kapell.Kube.Tests.Server;

/// <summary>A certificate authority for tests.</summary>
internal sealed class TestAuthority : IDisposable
{
    public const string ForServers = "1.3.6.1.5.5.7.3.1";
    public const string ForClients = "1.3.6.1.5.5.7.3.2";
    private readonly DateTimeOffset _now;
    private readonly X509Certificate2 _certificate;

    public TestAuthority(string name, DateTimeOffset now)
    {
        _now = now;
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("CN=" + name, key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, false));
        _certificate = request.CreateSelfSigned(now.AddDays(-100), now.AddDays(100));
    }

    public string Pem => _certificate.ExportCertificatePem();

    /// <summary>Issues a certificate that expires in this many days. A negative number gives an expired one.</summary>
    public X509Certificate2 Sign(string subject, string usage, int days = 10)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new(subject, key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension([new Oid(usage)], false));
        SubjectAlternativeNameBuilder names = new();
        names.AddIpAddress(IPAddress.Loopback);
        request.CertificateExtensions.Add(names.Build());
        using X509Certificate2 plain = request.Create(_certificate, _now.AddDays(-50), _now.AddDays(days),
            RandomNumberGenerator.GetBytes(8));
        using X509Certificate2 whole = plain.CopyWithPrivateKey(key);
        // Round trip through PKCS #12: the TLS stack needs a private key that it can load by itself.
        return X509CertificateLoader.LoadPkcs12(whole.Export(X509ContentType.Pkcs12), null, X509KeyStorageFlags.Exportable);
    }

    public void Dispose() => _certificate.Dispose();
}

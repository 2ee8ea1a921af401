using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;

namespace Kapell.Consul.Cluster;

/// <summary>The CA of a data centre's store. Its key is on the servers only, and each makes its own certificate at every start.</summary>
internal static class StoreAuthority
{
    private const int Years = 100;

    /// <returns>The certificate and key, as PEM.</returns>
    public static string Create(DateTimeOffset now)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = ServingCertificate.Request("CN=Kapell Consul store CA", ["localhost"], key, isAuthority: true);
        using X509Certificate2 certificate = request.CreateSelfSigned(now.AddYears(-Years / 4), now.AddYears(Years));
        return certificate.ExportCertificatePem() + "\n" + key.ExportPkcs8PrivateKeyPem() + "\n";
    }

    /// <returns>The CA's certificate, and a new certificate and key for the addresses, as PEM.</returns>
    public static (string Authority, string Certificate, string Key) Issue(string authority, IEnumerable<string> addresses)
    {
        using X509Certificate2 signer = X509Certificate2.CreateFromPem(authority, authority);
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = ServingCertificate.Request("CN=Kapell Consul server", addresses, key, isAuthority: false);
        using X509Certificate2 certificate = request.Create(signer, signer.NotBefore, signer.NotAfter, RandomNumberGenerator.GetBytes(16));
        return (signer.ExportCertificatePem(), certificate.ExportCertificatePem(), key.ExportPkcs8PrivateKeyPem());
    }
}

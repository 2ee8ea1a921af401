using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.TestKit;

namespace Kapell.Differential.Harness;

/// <summary>Makes the keys and certificates of a control plane.</summary>
internal static class Certificates
{
    /// <summary>Writes <c>ca</c> and <c>server</c>, each as <c>.crt</c> and <c>.key</c>, and <c>sa.key</c> with <c>sa.pub</c>.</summary>
    /// <remarks>The API server also shows its certificate to kubelets, so it is in the group system:masters.</remarks>
    public static void WriteTo(TestFolder folder)
    {
        DateTimeOffset start = DateTimeOffset.UtcNow.AddDays(-1);
        using ECDsa caKey = NewKey(folder, "ca.key");
        CertificateRequest authority = new("CN=test-ca", caKey, HashAlgorithmName.SHA256);
        authority.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority());
        authority.CertificateExtensions.Add(new X509KeyUsageExtension(X509KeyUsageFlags.KeyCertSign, critical: true));
        authority.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(authority.PublicKey, critical: false));
        using X509Certificate2 ca = authority.CreateSelfSigned(start, start.AddYears(10));
        folder.Write("ca.crt", ca.ExportCertificatePem() + "\n");

        using ECDsa serverKey = NewKey(folder, "server.key");
        SubjectAlternativeNameBuilder names = new();
        names.AddIpAddress(IPAddress.Loopback);
        CertificateRequest request = new("CN=kube-apiserver, O=system:masters", serverKey, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(names.Build());
        using X509Certificate2 server = request.Create(ca, start, start.AddYears(1), [1]);
        folder.Write("server.crt", server.ExportCertificatePem() + "\n");

        using ECDsa accountKey = NewKey(folder, "sa.key");
        folder.Write("sa.pub", accountKey.ExportSubjectPublicKeyInfoPem() + "\n");
    }

    private static ECDsa NewKey(TestFolder folder, string file)
    {
        ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        folder.Write(file, key.ExportECPrivateKeyPem() + "\n");
        return key;
    }
}

using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace Kapell.Kube.Tests.Gateways;

/// <summary>A root that issues certificates through an intermediate, as public authorities do.</summary>
internal static class TestAuthority
{
    private static readonly DateTimeOffset Now = TimeProvider.System.GetUtcNow();
    private static readonly X509Certificate2 Root = Make("root.test", null, isAuthority: true);

    /// <summary>Returns a client's policy that trusts only the root, and downloads nothing.</summary>
    public static X509ChainPolicy TrustRoot() => new()
    {
        TrustMode = X509ChainTrustMode.CustomRootTrust,
        CustomTrustStore = { X509CertificateLoader.LoadCertificate(Root.RawData) },
        RevocationMode = X509RevocationMode.NoCheck,
        DisableCertificateDownloads = true,
    };

    /// <summary>Returns the field <c>data</c> of a Secret whose <c>tls.crt</c> has the leaf and its intermediate.</summary>
    public static string Issue(string host)
    {
        using X509Certificate2 between = Make("issuer." + host, Root, isAuthority: true), leaf = Make(host, between, isAuthority: false);
        using ECDsa key = leaf.GetECDsaPrivateKey()!;
        static string Encoded(string pem) => Convert.ToBase64String(Encoding.ASCII.GetBytes(pem));
        string chain = leaf.ExportCertificatePem() + "\n" + between.ExportCertificatePem();
        return $"data: {{tls.crt: {Encoded(chain)}, tls.key: {Encoded(key.ExportPkcs8PrivateKeyPem())}}}";
    }

    private static X509Certificate2 Make(string name, X509Certificate2? issuer, bool isAuthority)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("CN=" + name, key, HashAlgorithmName.SHA256);
        SubjectAlternativeNameBuilder names = new();
        names.AddDnsName(name);
        request.CertificateExtensions.Add(names.Build());
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(isAuthority, false, 0, critical: true));
        if (issuer is null)
        {
            return request.CreateSelfSigned(Now.AddDays(-1), Now.AddDays(2));
        }

        using X509Certificate2 issued = request.Create(issuer, Now.AddDays(-1), Now.AddDays(1), RandomNumberGenerator.GetBytes(8));
        return issued.CopyWithPrivateKey(key);
    }
}

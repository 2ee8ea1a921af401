using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Machinery;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Ingress;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class IngressCertificatesTests
{
    [Fact]
    public void The_older_ingress_keeps_the_certificate_of_its_host()
    {
        using IngressCertificates certificates = new(TimeProvider.System);
        KubeObject older = Ingress("shop", "2026-01-01", "a.example"), newer = Ingress("a-thief", "2026-01-02", "a.example, b.example");
        (KubeObject ingress, string message) = Assert.Single(certificates.Take(GatewayInput.OldestFirst([newer, older]), Secret));
        Assert.Equal(("a-thief", "the certificate for a.example comes from the older ingress shop/i"), (ingress.Namespace, message));
        Assert.Equal("CN=shop", certificates.For("a.example").TargetCertificate.Subject);
        Assert.Equal("CN=a-thief", certificates.For("b.example").TargetCertificate.Subject);
    }

    [Fact]
    public void The_certificate_of_a_secret_that_no_ingress_names_is_forgotten()
    {
        using IngressCertificates certificates = new(TimeProvider.System);
        KubeObject[] ingresses = [Ingress("shop", "2026-01-01", "a.example")];
        certificates.Take(ingresses, Secret);
        SecretCertificate first = certificates.For("a.example");
        certificates.Take(ingresses, Secret);
        Assert.Same(first, certificates.For("a.example"));
        certificates.Take([], Secret);
        certificates.Take(ingresses, Secret);
        Assert.NotSame(first, certificates.For("a.example"));
    }

    private static KubeObject Ingress(string space, string day, string hosts) => YamlObject.Of($$"""
        metadata: {name: i, namespace: {{space}}, creationTimestamp: "{{day}}T00:00:00Z"}
        spec: {tls: [{hosts: [{{hosts}}], secretName: s}]}
        """);

    private static KubeObject Secret(ObjectKey key)
    {
        using ECDsa pair = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using X509Certificate2 certificate = new CertificateRequest("CN=" + key.Namespace, pair, HashAlgorithmName.SHA256).CreateSelfSigned(
            DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
        static string Base64(string text) => Convert.ToBase64String(Encoding.ASCII.GetBytes(text));
        return YamlObject.Of($$"""
            metadata: {name: s, namespace: {{key.Namespace}}, uid: {{key.Namespace}}, resourceVersion: "1"}
            data: {tls.crt: {{Base64(certificate.ExportCertificatePem())}}, tls.key: {{Base64(pair.ExportPkcs8PrivateKeyPem())}}}
            """);
    }
}

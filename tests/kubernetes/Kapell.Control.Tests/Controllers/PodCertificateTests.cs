using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Control.Tests.Bench;
using Kapell.Controllers.Certificates;
using Kapell.Controllers.Running;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Controllers;

/// <summary>Tests the cleaner of PodCertificateRequests and the publisher of the API server's ClusterTrustBundle.</summary>
public sealed class PodCertificateTests
{
    private const string Signer = "kubernetes.io/kube-apiserver-serving";
    private static readonly ECDsa Key = ECDsa.Create(ECCurve.NamedCurves.nistP256);

    [Fact]
    public void A_request_is_deleted_after_a_quarter_of_an_hour()
    {
        using FakeCluster cluster = new(PodCertificateCleaner.Create);
        string stub = Convert.ToBase64String(new CertificateRequest("", Key, HashAlgorithmName.SHA256).CreateSigningRequest());
        cluster.Create("{apiVersion: certificates.k8s.io/v1, kind: PodCertificateRequest, metadata: {name: r}, spec: {signerName: "
            + "a.example/pods, podName: p, podUID: u, serviceAccountName: s, serviceAccountUID: u, nodeName: n1, nodeUID: u, "
            + $"stubPKCS10Request: '{stub}'}}}}");
        cluster.Jump(TimeSpan.FromMinutes(14));
        Assert.Single(cluster.List("podcertificaterequests"));
        cluster.Jump(TimeSpan.FromSeconds(61));
        Assert.Empty(cluster.List("podcertificaterequests"));
    }

    [Fact]
    public void The_root_CA_is_the_only_bundle_of_its_signer()
    {
        string root = Authority("root"), other = Authority("other");
        string name = "kubernetes.io:kube-apiserver-serving:"
            + Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(root)))[..24];
        using FakeCluster cluster = new(new ControllerOptions { RootCa = root }, TrustBundlePublisher.Create);
        void AssertPublished()
        {
            cluster.Pass(TimeSpan.FromSeconds(1));
            KubeObject bundle = Assert.Single(cluster.List("clustertrustbundles"), static b => b.Spec.Text("signerName") == Signer);
            Assert.Equal((name, root), (bundle.Name, bundle.Spec.Text("trustBundle")));
        }

        AssertPublished();
        cluster.Change("clustertrustbundles/" + name, $"{{spec: {{trustBundle: {Quoted(other)}}}}}");
        AssertPublished();
        cluster.Delete("clustertrustbundles/" + name);
        AssertPublished();
        foreach (string signer in (string[])[Signer, "a.example/foreign"])
        {
            cluster.Create($"{{apiVersion: certificates.k8s.io/v1, kind: ClusterTrustBundle, metadata: {{name: "
                + $"'{signer.Replace('/', ':')}:old'}}, spec: {{signerName: {signer}, trustBundle: {Quoted(other)}}}}}");
        }

        AssertPublished();
        Assert.NotNull(cluster.Find("clustertrustbundles/a.example:foreign:old"));
    }

    private static string Quoted(string pem) => $"\"{pem.Replace("\n", "\\n", StringComparison.Ordinal)}\"";

    private static string Authority(string name)
    {
        CertificateRequest request = new("CN=" + name, Key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        using X509Certificate2 certificate = request.CreateSelfSigned(DateTimeOffset.UnixEpoch, DateTimeOffset.UnixEpoch.AddYears(75));
        return certificate.ExportCertificatePem() + "\n";
    }
}

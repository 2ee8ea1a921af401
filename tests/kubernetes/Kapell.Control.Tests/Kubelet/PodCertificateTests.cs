using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Kubelet.Volumes;
using Kapell.Machinery;
using Org.BouncyCastle.Crypto.Parameters;

namespace Kapell.Control.Tests.Kubelet;

/// <summary>Tests projected podCertificate sources, from the kubelet's request to the files in the pod.</summary>
public sealed class PodCertificateTests
{
    [Theory]
    [InlineData("RSA3072")]
    [InlineData("ECDSAP256")]
    [InlineData("ECDSAP384")]
    [InlineData("ECDSAP521")]
    [InlineData("ED25519")]
    public void The_pod_starts_once_its_key_has_a_certificate(string keyType)
    {
        using CertificateBench bench = new();
        bench.AddPod("p", Source(", keyPath: key, certificateChainPath: chain", keyType));
        Assert.Equal("Pending", bench.Phase("p"));
        Assert.Contains("waiting for the signer example.com/signer", bench.Events("FailedMount"), StringComparison.Ordinal);
        Assert.Single(bench.Open);
        bench.Sign();
        Assert.Equal("Running", bench.Phase("p"));
        string key = bench.Read("p", "key"), chain = bench.Read("p", "chain");
        Assert.Equal(key + chain, bench.Read("p", "bundle"));

        // CreateFromPem checks that the key belongs to the certificate, but does not know Ed25519, whose seed ends the PKCS#8.
        using X509Certificate2 leaf = keyType == "ED25519" ? X509Certificate2.CreateFromPem(chain)
            : X509Certificate2.CreateFromPem(chain, key);
        Assert.True(leaf.HasPrivateKey || leaf.GetPublicKey().SequenceEqual(
            new Ed25519PrivateKeyParameters(Convert.FromBase64String(key[PemEncoding.Find(key).Base64Data])[^32..])
                .GeneratePublicKey().GetEncoded()));
    }

    [Theory]
    [InlineData("", 24)]
    [InlineData(", maxExpirationSeconds: 3600", 1)]
    public void The_signer_gets_the_lifetime_and_the_annotations(string lifetime, int hours)
    {
        using CertificateBench bench = new();
        bench.AddPod("p", Source(lifetime + ", userAnnotations: {example.com/role: web}"));
        KubeObject request = Assert.Single(bench.Open);
        Assert.Equal("web", request.Spec.Get("unverifiedUserAnnotations").Text("example.com/role"));
        Assert.Equal(bench.Cluster.Get("pods/p").Uid, request.Metadata.Items("ownerReferences").Single().Text("uid"));
        bench.Sign();
        using X509Certificate2 leaf = X509Certificate2.CreateFromPem(bench.Read("p", "bundle"));
        Assert.Equal(TimeSpan.FromHours(hours), leaf.NotAfter.ToUniversalTime() - leaf.NotBefore.ToUniversalTime());
    }

    [Fact]
    public void Later_volumes_are_written_while_the_signer_is_silent()
    {
        using CertificateBench bench = new();
        bench.AddPod("p", Source(""), "{downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}}");
        Assert.Equal(("Pending", "p"), (bench.Phase("p"), bench.Read("p", "name", volume: 1)));
    }

    [Fact]
    public void A_new_key_replaces_the_old_one_only_when_its_certificate_is_issued()
    {
        using CertificateBench bench = new();
        bench.AddPod("p", Source(", keyPath: key, maxExpirationSeconds: 3600"));
        bench.Sign();
        string first = bench.Read("p", "key");
        bench.Pass(1500);
        Assert.Empty(bench.Open);
        bench.Pass(1200);
        Assert.Single(bench.Open);
        Assert.Equal(first, bench.Read("p", "key"));
        Assert.Contains("was not refreshed", bench.Events("CertificateOverdueForRefresh"), StringComparison.Ordinal);
        bench.Sign();
        bench.Pass(61);
        Assert.NotEqual(first, bench.Read("p", "key"));
    }

    [Fact]
    public void A_denied_request_is_reported_and_repeated_after_ten_minutes_and_a_deleted_one_at_once()
    {
        using CertificateBench bench = new();
        bench.AddPod("p", Source(""));
        bench.Cluster.Delete("podcertificaterequests/" + Assert.Single(bench.Open).Name);
        bench.Pass(3);
        bench.Answer(Assert.Single(bench.Open), "Denied", []);
        bench.Pass(3);
        Assert.Contains("Denied, reason \"Decided\"", bench.Events("FailedMount"), StringComparison.Ordinal);
        bench.Pass(540);
        Assert.Empty(bench.Open);
        bench.Pass(70);
        bench.Sign();
        Assert.Equal("Running", bench.Phase("p"));
    }

    [Fact]
    public async Task Two_pods_complete_a_mutual_TLS_handshake_with_their_projected_files()
    {
        (string Bundle, string Roots)[] files;
        DateTime now;
        using (CertificateBench bench = new())
        {
            bench.AddBundle("ca", bench.Authority);
            string[] pods = ["server", "client"];
            Array.ForEach(pods, p => bench.AddPod(p, Source("") + ", {clusterTrustBundle: {name: 'example.com:signer:ca', path: roots}}"));
            bench.Sign();
            (files, now) = ([.. pods.Select(p => (bench.Read(p, "bundle"), bench.Read(p, "roots")))], bench.Now.UtcDateTime);
        }

        X509ChainPolicy Trusting(string roots)
        {
            X509ChainPolicy policy = new()
            {
                TrustMode = X509ChainTrustMode.CustomRootTrust, RevocationMode = X509RevocationMode.NoCheck, VerificationTime = now,
                DisableCertificateDownloads = true,
            };
            policy.CustomTrustStore.ImportFromPem(roots);
            return policy;
        }

        CancellationToken cancellation = TestContext.Current.CancellationToken;
        using X509Certificate2 ofServer = X509Certificate2.CreateFromPem(files[0].Bundle, files[0].Bundle);
        using X509Certificate2 ofClient = X509Certificate2.CreateFromPem(files[1].Bundle, files[1].Bundle);
        using TcpListener listener = new(IPAddress.Loopback, 0);
        listener.Start();
        using TcpClient near = new();
        await near.ConnectAsync((IPEndPoint)listener.LocalEndpoint, cancellation);
        using TcpClient far = await listener.AcceptTcpClientAsync(cancellation);
        await using SslStream client = new(near.GetStream()), server = new(far.GetStream());
        await Task.WhenAll(
            server.AuthenticateAsServerAsync(new SslServerAuthenticationOptions
            {
                ServerCertificate = ofServer, ClientCertificateRequired = true, CertificateChainPolicy = Trusting(files[0].Roots),
            }, cancellation),
            client.AuthenticateAsClientAsync(new SslClientAuthenticationOptions
            {
                TargetHost = "server", ClientCertificates = [ofClient], CertificateChainPolicy = Trusting(files[1].Roots),
            }, cancellation));
        Assert.Equal(("CN=client", "CN=server"), (server.RemoteCertificate?.Subject, client.RemoteCertificate?.Subject));
    }

    private static string Source(string more, string keyType = "ECDSAP256") =>
        $"{{podCertificate: {{signerName: {CertificateBench.Signer}, keyType: {keyType}, credentialBundlePath: bundle{more}}}}}";
}

using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Control.Tests.Bench;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Server;

/// <summary>Tests the validation of ClusterTrustBundles and PodCertificateRequests with real keys and certificates.</summary>
public sealed class CertificateKindTests : IDisposable
{
    private const string Bundles = "/apis/certificates.k8s.io/v1/clustertrustbundles";
    private const string Requests = "/apis/certificates.k8s.io/v1/namespaces/default/podcertificaterequests";

    /// <summary>A request for an Ed25519 key, made with OpenSSL because .NET cannot sign one.</summary>
    private const string Ed25519Request = "MIGLMD8CAQAwDDEKMAgGA1UEAwwBYTAqMAUGAytlcAMhABpo5qgCxBjpdS6KtVuhhpEBQ/FByXwSENEtibtA9CoCoA"
        + "AwBQYDK2VwA0EAlK17IfCTHI9vakVbpALuhRp/mG492rTQuMnxWYghWglaxtGxZF4LDy8jFbLL/Y4RT6KlhC8VAUrmuPJ0vsVjCw==";

    private readonly FakeCluster _cluster = new();
    private readonly ECDsa _key = ECDsa.Create(ECCurve.NamedCurves.nistP256);

    public void Dispose()
    {
        _cluster.Dispose();
        _key.Dispose();
    }

    [Theory]
    [InlineData("a", "", "")]
    [InlineData("example.com:s:a", "example.com/s", "")]
    [InlineData("a", "example.com/s", "must be named with prefix example.com:s:")]
    [InlineData("example.com:s:A", "example.com/s", "RFC 1123 subdomain")]
    [InlineData("example.com:s:a", "", "without signer name must not have \":\" in its name")]
    [InlineData("s:a", "s", "spec.signerName: Invalid value")]
    public void The_name_of_a_bundle_begins_with_its_signer(string name, string signer, string fault) =>
        Expect(fault, PostBundle(name, signer, Authority(isCa: true)));

    [Fact]
    public void A_bundle_holds_only_distinct_authorities()
    {
        string ca = Authority(isCa: true);
        Expect("at least one trust anchor must be provided", PostBundle("a", "", "text"));
        Expect("duplicate trust anchor (indices [0 1])", PostBundle("a", "", $"{ca}\n{ca}"));
        Expect("entry 1 does not have the CA bit set", PostBundle("a", "", $"{ca}\n{Authority(isCa: false)}"));
        Expect("entry 0 has bad block type: PUBLIC KEY", PostBundle("a", "", _key.ExportSubjectPublicKeyInfoPem()));
        Expect("entry 0 has PEM block headers", PostBundle("a", "", ca.Insert(ca.IndexOf('\n', StringComparison.Ordinal), "\nA: b\n")));
        Expect("entry 0 does not parse as X.509", PostBundle("a", "", PemEncoding.WriteString("CERTIFICATE", "abc"u8)));
        Expect("", PostBundle("a", "", $"text before\n{ca}\ntext between\n{Authority(isCa: true)}\n"));
    }

    [Fact]
    public void Bundles_are_selected_by_their_signer_which_is_immutable()
    {
        Expect("", PostBundle("a", "", Authority(isCa: true)));
        Expect("", PostBundle("example.com:s:a", "example.com/s", Authority(isCa: true)));
        Assert.Equal(["example.com:s:a"], Names(Bundles + "?fieldSelector=spec.signerName=example.com/s"));
        Expect("spec.signerName: Invalid value: \"example.com/s\": field is immutable",
            Patch(Bundles + "/a", """{"spec":{"signerName":"example.com/s"}}"""));
        Expect("at least one trust anchor", Patch(Bundles + "/a", """{"spec":{"trustBundle":"text"}}"""));
    }

    [Fact]
    public void A_request_proves_possession_of_a_strong_key()
    {
        using RSA weak = RSA.Create(2048);
        Expect("\"2048-bit modulus\": RSA keys must have modulus size 3072 or 4096",
            PostRequest(new CertificateRequest("", weak, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1).CreateSigningRequest()));
        Expect("must be a valid PKCS#10 CSR", PostRequest([1, 2, 3]));
        Expect("exactly one of (stubPKCS10Request)", PostRequest([]));
        foreach (byte[] stub in (byte[][])[Stub(), Convert.FromBase64String(Ed25519Request)])
        {
            Expect("", PostRequest(stub, "?dryRun=All"));
            stub[^2] ^= 1;
            Expect("spec.stubPKCS10Request: Invalid value: invalid signature", PostRequest(stub));
        }
    }

    [Theory]
    [InlineData("""{"maxExpirationSeconds":3600}""", "")]
    [InlineData("""{"maxExpirationSeconds":3599}""", "must be in the range [3600, 7862400]")]
    [InlineData("""{"maxExpirationSeconds":7862401}""", "must be in the range [3600, 7862400]")]
    [InlineData("""{"maxExpirationSeconds":86401,"signerName":"kubernetes.io/a"}""", "must be in the range [3600, 86400]")]
    [InlineData("""{"nodeUID":""}""", "spec.nodeUID: Invalid value: \"\": must not be empty")]
    [InlineData("""{"podName":"A"}""", "spec.podName: Invalid value")]
    [InlineData("""{"unverifiedUserAnnotations":{"a":"b"}}""", "must be a domain-prefixed key")]
    public void The_spec_of_a_request_is_validated(string change, string fault) => Expect(fault, PostRequest(Stub(), "", change));

    [Fact]
    public void A_request_lasts_a_day_by_default_and_is_immutable()
    {
        Assert.Equal(86400, PostRequest(Stub()).Taken().Spec.Long("maxExpirationSeconds"));
        Expect("field is immutable", Patch(Requests + "/a", """{"spec":{"podName":"b"}}"""));
        Assert.Equal(["a"], Names(Requests + "?fieldSelector=spec.nodeName=n,spec.podName=p,spec.signerName=example.com/s"));
        Assert.Empty(Names(Requests + "?fieldSelector=spec.nodeName=other"));
    }

    [Theory]
    [InlineData(0, 60, 30, "")]
    [InlineData(-6, 60, 30, "within 5 minutes of kube-apiserver's current time")]
    [InlineData(0, 59, 30, "lifetime must be >= 1 hour")]
    [InlineData(0, 1441, 30, "lifetime must be <= spec.maxExpirationSeconds (86400)")]
    [InlineData(0, 60, 9, "at least 10 minutes after status.notBefore")]
    [InlineData(0, 60, 51, "at least 10 minutes before status.notAfter")]
    public void The_times_of_an_issued_certificate_are_validated(int startMinutes, int endMinutes, int refreshMinutes, string fault)
    {
        byte[] stub = Stub();
        Expect("", PostRequest(stub));
        Expect(fault, SetStatus(Issued(stub, startMinutes, endMinutes, refreshMinutes)));
    }

    [Fact]
    public void A_certificate_is_issued_once_and_to_the_requested_key()
    {
        byte[] stub = Convert.FromBase64String(Ed25519Request);
        Expect("", PostRequest(stub));
        Expect("was not issued to the requested public key", SetStatus(Issued(Stub())));
        Expect("must be set to the NotAfter time encoded in the leaf", SetStatus(With(Issued(stub), "notAfter", _cluster.Now)));
        Expect("must contain at least one certificate", SetStatus(With(Issued(stub), "certificateChain", "text")));
        Expect("status.beginRefreshAt: Required value", SetStatus(With(Issued(stub), "beginRefreshAt", null)));
        Expect("status is immutable unless transitioning", SetStatus(With(Issued(stub), "conditions", null)));
        Expect("must be empty when denying or failing", SetStatus(With(Issued(stub), "conditions", Conditions("Denied"))));
        Expect("at most one condition", SetStatus(With(Issued(stub), "conditions", Conditions("Issued", "Failed"))));
        Expect("Unsupported value: \"Other\"", SetStatus(With([], "conditions", Conditions("Other"))));
        Expect("", SetStatus(Issued(stub)));
        Expect("immutable after PodCertificateRequest is issued", SetStatus(With([], "conditions", Conditions("Denied"))));
    }

    private static void Expect(string fault, Answer answer)
    {
        Assert.True(fault.Length == 0 ? answer.Code is 200 or 201 : answer.Code == 422, answer.Text);
        if (fault.Length > 0)
        {
            Assert.Contains(fault, answer.Message, StringComparison.Ordinal);
        }
    }

    private static JsonObject With(JsonObject o, string field, JsonNode? value)
    {
        o[field] = value;
        return o;
    }

    private JsonArray Conditions(params string[] types) => new([.. types.Select(type =>
        new JsonObject { ["type"] = type, ["status"] = "True", ["reason"] = "Test", ["lastTransitionTime"] = _cluster.Now })]);

    private byte[] Stub() => new CertificateRequest("", _key, HashAlgorithmName.SHA256).CreateSigningRequest();

    private string Authority(bool isCa)
    {
        CertificateRequest request = new("CN=a", _key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(isCa, false, 0, true));
        using X509Certificate2 certificate = request.CreateSelfSigned(_cluster.Time.GetUtcNow(), _cluster.Time.GetUtcNow().AddDays(1));
        return certificate.ExportCertificatePem();
    }

    /// <summary>Returns the status that a signer writes, with times in minutes from now.</summary>
    private JsonObject Issued(byte[] stub, int start = 0, int end = 60, int refresh = 30)
    {
        DateTimeOffset now = _cluster.Time.GetUtcNow();
        using X509Certificate2 leaf = CertificateRequest
            .LoadSigningRequest(stub, HashAlgorithmName.SHA256, CertificateRequestLoadOptions.SkipSignatureValidation)
            .Create(new X500DistinguishedName("CN=a"), X509SignatureGenerator.CreateForECDsa(_key), now.AddMinutes(start),
                now.AddMinutes(end), [1]);
        return new JsonObject
        {
            ["conditions"] = Conditions("Issued"), ["certificateChain"] = $"{leaf.ExportCertificatePem()}\n{Authority(isCa: true)}",
            ["notBefore"] = KubeTime.Format(now.AddMinutes(start)), ["notAfter"] = KubeTime.Format(now.AddMinutes(end)),
            ["beginRefreshAt"] = KubeTime.Format(now.AddMinutes(refresh)),
        };
    }

    private Answer PostBundle(string name, string signer, string pem) =>
        Post(Bundles, "ClusterTrustBundle", name, new JsonObject { ["signerName"] = signer, ["trustBundle"] = pem });

    private Answer PostRequest(byte[] stub, string query = "", string change = "{}")
    {
        JsonObject spec = new()
        {
            ["signerName"] = "example.com/s", ["podName"] = "p", ["podUID"] = "1", ["serviceAccountName"] = "s",
            ["serviceAccountUID"] = "2", ["nodeName"] = "n", ["nodeUID"] = "3", ["stubPKCS10Request"] = Convert.ToBase64String(stub),
        };
        foreach ((string field, JsonNode? value) in JsonNode.Parse(change)!.AsObject())
        {
            spec[field] = value?.DeepClone();
        }

        return Post(Requests + query, "PodCertificateRequest", "a", spec);
    }

    private Answer Post(string path, string kind, string name, JsonObject spec) => _cluster.Ask("POST", path, new JsonObject
    {
        ["apiVersion"] = "certificates.k8s.io/v1", ["kind"] = kind, ["metadata"] = new JsonObject { ["name"] = name }, ["spec"] = spec,
    }.ToJsonString());

    private Answer Patch(string path, string json) => _cluster.Ask("PATCH", path, json, "application/merge-patch+json");

    private Answer SetStatus(JsonObject status) => Patch(Requests + "/a/status", With([], "status", status).ToJsonString());

    private string[] Names(string path) =>
        [.. _cluster.Ask("GET", path).Taken().Root.Items("items").Select(static o => o.Get("metadata").Text("name"))];
}

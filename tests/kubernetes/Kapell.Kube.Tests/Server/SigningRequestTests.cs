using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Controllers.Certificates;
using Kapell.Controllers.Running;
using Kapell.Core.Certificates;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests CertificateSigningRequests, from creation to the issued certificate.</summary>
public sealed class SigningRequestTests
{
    private const string Path = "/apis/certificates.k8s.io/v1/certificatesigningrequests";

    [Fact]
    public async Task Each_step_of_a_request_has_its_own_path()
    {
        await using TestServer server = await TestServer.StartAsync();
        JsonObject made = (await server.Post(Path, Body("example.com/mine", "CN=a"))).Is(201).Json;
        Assert.Equal("admin", made["spec"]!["username"]!.GetValue<string>());

        // An update of the main resource changes only metadata.
        JsonObject approved = made.DeepClone().AsObject();
        approved["status"] = new JsonObject { ["conditions"] = new JsonArray(
            new JsonObject { ["type"] = "Approved", ["status"] = "True", ["reason"] = "R" }) };
        Assert.Null((await server.Send("PUT", Path + "/r", approved.ToJsonString())).Is(200).Json["status"]!["conditions"]);
        JsonObject answer = (await server.Send("PUT", Path + "/r/approval", approved.ToJsonString())).Is(200).Json;
        Assert.NotNull(answer["status"]!["conditions"]![0]!["lastUpdateTime"]);
        Assert.Contains("updates may not remove a condition",
            (await server.Patch(Path + "/r/approval", "application/merge-patch+json", """{"status":{"conditions":null}}""")).Is(
                422).Message, StringComparison.Ordinal);

        // The approval subresource cannot set the certificate.
        Assert.Null((await server.Patch(Path + "/r/approval", "application/merge-patch+json", """{"status":{"certificate":"YQ=="}}""")).Is(
            200).Json["status"]!["certificate"]);
        Assert.Contains("must contain at least one CERTIFICATE PEM block",
            (await server.Patch(Path + "/r/status", "application/merge-patch+json", """{"status":{"certificate":"YQ=="}}""")).Is(
                422).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_request_for_system_masters_is_refused()
    {
        await using TestServer server = await TestServer.StartAsync();
        Assert.Contains("with system:masters group is not allowed",
            (await server.Post(Path, Body(Signers.ApiClient, "O=system:masters, CN=a"))).Is(403).Message, StringComparison.Ordinal);
        (await server.Post(Path, """{"metadata":{"name":"r"},"spec":{"request":"YQ==","signerName":"a","usages":["x"]}}""")).Is(422);
    }

    [Fact]
    public void A_certificate_has_the_names_and_usages_that_were_asked_for_and_ends_with_its_authority()
    {
        DateTimeOffset now = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest authority = new("CN=ca", key, HashAlgorithmName.SHA256);
        authority.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        authority.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(authority.PublicKey, false));
        ClusterSigner signer = new(authority.CreateSelfSigned(now.AddDays(-1), now.AddDays(10)), key, TimeSpan.FromDays(365), new Prng(1));
        Assert.True(SigningRequest.TryRead(Pem("O=system:nodes, CN=system:node:a", "a.example.com"), out SigningRequest? request,
            out string fault), fault);
        Assert.Equal(["a.example.com"], request!.DnsNames);
        string[] usages = ["digital signature", "server auth"];
        Assert.Null(Signers.FaultOf(Signers.KubeletServing, request, usages));
        Assert.Equal("DNS subjectAltNames are not allowed", Signers.FaultOf(Signers.KubeletClient, request, usages));

        using X509Certificate2 made = X509Certificate2.CreateFromPem(signer.Sign(request, usages, 3600, now));
        Assert.Equal(now.AddHours(1), made.NotAfter);
        Assert.True(made.MatchesHostname("a.example.com"));
        Assert.Contains("1.3.6.1.5.5.7.3.1",
            made.Extensions.OfType<X509EnhancedKeyUsageExtension>().Single().EnhancedKeyUsages.Cast<Oid>().Select(o => o.Value));
        using X509Certificate2 longest = X509Certificate2.CreateFromPem(signer.Sign(request, usages, 0, now));
        Assert.Equal(now.AddDays(10), longest.NotAfter);
        Assert.Throws<CryptographicException>(() => signer.Sign(request, usages, 0, now.AddDays(11)));
    }

    private static string Body(string signer, string subject) => new JsonObject
    {
        ["metadata"] = new JsonObject { ["name"] = "r" },
        ["spec"] = new JsonObject
        {
            ["request"] = Convert.ToBase64String(Encoding.ASCII.GetBytes(Pem(subject))), ["signerName"] = signer,
            ["usages"] = new JsonArray("client auth"), ["username"] = "somebody",
        },
    }.ToJsonString();

    private static string Pem(string subject, string name = "")
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new(subject, key, HashAlgorithmName.SHA256);
        if (name.Length > 0)
        {
            SubjectAlternativeNameBuilder names = new();
            names.AddDnsName(name);
            request.CertificateExtensions.Add(names.Build());
        }

        return request.CreateSigningRequestPem();
    }
}

using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Component.Pki;
using Kapell.Core.Certificates;
using Kapell.Machinery;

namespace Kapell.Cluster.Joining;

/// <summary>
/// The client and serving certificates of a worker node. The cluster issues them through CertificateSigningRequests, authenticated first by
/// a bootstrap token and later by the node itself. The private keys never leave this machine.
/// </summary>
internal sealed class NodeCertificates(ClusterLayout layout, string nodeName, TimeProvider time)
{
    public const string Client = "kubelet-client";
    public const string Serving = "kubelet";
    private const string Group = "system:nodes";
    private static readonly TimeSpan ApprovalLimit = TimeSpan.FromSeconds(60);

    /// <summary>True for a node that was removed: the API server refuses its certificates unless they begin after the removal.</summary>
    public bool WasRemoved { get; set; }

    /// <summary>False if the certificate is missing, expired, issued to another node, or signed by another CA.</summary>
    public bool IsGood(string name, string authorityPem) =>
        Read(name) is { } certificate && certificate.NotAfter.ToUniversalTime() > time.GetUtcNow().UtcDateTime
        && certificate.GetNameInfo(X509NameType.SimpleName, forIssuer: false) == UserName && IsSignedBy(certificate, authorityPem);

    /// <summary>A certificate has a copy in its key's file. If the two differ, the intact one replaces the other.</summary>
    public void Repair(string name, string authorityPem)
    {
        if (!File.Exists(layout.PkiFile(name + ".key")) || !File.Exists(layout.PkiFile(name + ".crt")))
        {
            return;
        }

        (string copy, string key) = KeyPairFiles.Read(layout, name);
        string[] both = [copy, File.ReadAllText(layout.PkiFile(name + ".crt"))];
        if (both[0] != both[1] && Array.Find(both, certificate => IsIntact(certificate, key, authorityPem)) is { } intact)
        {
            KeyPairFiles.Write(layout, name, intact, key, durable: true);
        }
    }

    /// <summary>Explains to the user why <see cref="IsGood"/> rejects a certificate.</summary>
    public string FaultOf(string name) => Read(name) is not { } certificate ? "it is missing or damaged"
        : certificate.NotAfter.ToUniversalTime() <= time.GetUtcNow().UtcDateTime
        ? $"it expired on {certificate.NotAfter.ToUniversalTime():yyyy-MM-dd}"
        : "another CA signed it";

    /// <summary>True if two thirds of the certificate's lifetime have passed, so that it is due for renewal.</summary>
    public bool IsOld(string name) => Read(name) is { } certificate
        && time.GetUtcNow().UtcDateTime > certificate.NotAfter.ToUniversalTime() - ((certificate.NotAfter - certificate.NotBefore) / 3);

    /// <summary>True if the certificate is not valid yet, as after a clock was set back.</summary>
    public bool IsEarly(string name) => Read(name) is { } certificate && certificate.NotBefore > time.GetUtcNow().AddMinutes(1);

    /// <summary>The host names and addresses that a certificate is for.</summary>
    public IReadOnlyList<string> NamesOf(string name) => Read(name) is { } certificate ? CertificateNames.Of(certificate) : [];

    /// <param name="client">Authenticated with a bootstrap token, or as this node.</param>
    /// <param name="names">Host names and addresses, for a serving certificate.</param>
    /// <exception cref="UpException">The request is denied, or not approved in time.</exception>
    public async Task RequestAsync(KubeClient client, string name, IReadOnlyList<string> names, CancellationToken stopping)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        bool isServing = name == Serving;
        JsonObject annotations = WasRemoved ? new() { [NodeRevocation.NoBackdating] = "true" } : [];
        JsonObject request = new()
        {
            ["apiVersion"] = "certificates.k8s.io/v1", ["kind"] = "CertificateSigningRequest",
            ["metadata"] = new JsonObject { ["generateName"] = $"{nodeName}-", ["annotations"] = annotations },
            ["spec"] = new JsonObject
            {
                ["request"] = Convert.ToBase64String(Encoding.ASCII.GetBytes(Sheet(key, names))),
                ["signerName"] = isServing ? Signers.KubeletServing : Signers.KubeletClient,
                ["usages"] = new JsonArray("digital signature", isServing ? "server auth" : "client auth"),
            },
        };
        KubeObject asked = await client.CreateAsync(Resources.CertificateSigningRequests, "", request, stopping);
        string certificate = await SignedAsync(client, asked.Key, stopping);
        using X509Certificate2 issued = X509Certificate2.CreateFromPem(certificate);
        if (!IsCurrent(issued) && Read(name) is { } present && IsCurrent(present))
        {
            // Without a valid client certificate, the node could not even ask for another one.
            throw new UpException($"the new certificate {name} is not valid at this machine's time, so the present one stays",
                "set the clocks; kapell status on a server shows the skew");
        }

        if (!isServing && Read(name) is { } held && issued.NotBefore < held.NotBefore && IsCurrent(held) && IsYoung(held))
        {
            throw new UpException($"the new certificate {name} may reach back before this node's removal, so the present one stays",
                "wait until five minutes after the node has joined again");
        }

        Directory.CreateDirectory(layout.Pki);
        KeyPairFiles.Write(layout, name, certificate, key.ExportPkcs8PrivateKeyPem() + "\n", durable: true);
    }

    private string UserName => "system:node:" + nodeName;

    private bool IsCurrent(X509Certificate2 certificate) =>
        certificate.NotBefore <= time.GetUtcNow().AddMinutes(1) && certificate.NotAfter > time.GetUtcNow();

    /// <summary>True within the time by which the signer backdates, and a minute for clocks that differ.</summary>
    private bool IsYoung(X509Certificate2 certificate) => certificate.NotBefore > time.GetUtcNow().AddMinutes(-6);

    private async Task<string> SignedAsync(KubeClient client, ObjectKey key, CancellationToken stopping)
    {
        string certificate = "";
        await new Polling(time, ApprovalLimit).UntilAsync($"the certificate request {key.Name} is not approved",
            $"on the cluster: kubectl describe csr {key.Name}; kubectl certificate approve {key.Name}; then run this command again",
            async () =>
        {
            KubeObject request = await client.GetAsync(Resources.CertificateSigningRequests, key, stopping);
            if (request.Status.Items("conditions").FirstOrDefault(static c => c.Text("type") is "Denied" or "Failed")
                is { ValueKind: System.Text.Json.JsonValueKind.Object } no)
            {
                throw new UpException($"the cluster refuses to sign the certificate request {key.Name}: {no.Text("message")}",
                    $"see, on the cluster: kubectl describe csr {key.Name}");
            }

            return (certificate = request.Status.Text("certificate")).Length > 0 ? null : "";
        }, stopping);
        return Encoding.ASCII.GetString(GoBase64.Decode(certificate));
    }

    private string Sheet(ECDsa key, IReadOnlyList<string> names)
    {
        X500DistinguishedNameBuilder subject = new();
        subject.AddOrganizationName(Group);
        subject.AddCommonName(UserName);
        CertificateRequest request = new(subject.Build(), key, HashAlgorithmName.SHA256);
        CertificateNames.AddTo(request, names);
        return request.CreateSigningRequestPem();
    }

    private X509Certificate2? Read(string name)
    {
        try
        {
            return File.Exists(layout.PkiFile(name + ".key")) && File.Exists(layout.PkiFile(name + ".crt"))
                ? TlsCertificate.FromPemFile(layout.PkiFile(name + ".crt"), layout.PkiFile(name + ".key")) : null;
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            return null; // damaged, or key and certificate do not match: the caller requests a new one
        }
    }

    private static bool IsIntact(string certificatePem, string key, string authorityPem)
    {
        try
        {
            using X509Certificate2 certificate = TlsCertificate.FromPem(certificatePem, key);
            return IsSignedBy(certificate, authorityPem);
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            return false;
        }
    }

    private static bool IsSignedBy(X509Certificate2 certificate, string authorityPem) =>
        TrustAnchors.FromPem(authorityPem).Verify(certificate, null, "") is X509ChainStatusFlags.NoError
            or X509ChainStatusFlags.NotTimeValid;
}

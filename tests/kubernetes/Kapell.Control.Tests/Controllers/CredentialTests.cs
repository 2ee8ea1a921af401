using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Control.Tests.Bench;
using Kapell.Controllers.BootstrapTokens;
using Kapell.Controllers.Certificates;
using Kapell.Controllers.Running;
using Kapell.Controllers.ServiceAccounts;

namespace Kapell.Control.Tests.Controllers;

/// <summary>Tests the certificate and token controllers.</summary>
public sealed class CredentialTests
{
    private static readonly ECDsa Key = ECDsa.Create(ECCurve.NamedCurves.nistP256);

    private static readonly X509Certificate2 Authority =
        new CertificateRequest("CN=ca", Key, HashAlgorithmName.SHA256).CreateSelfSigned(
            new DateTimeOffset(2025, 1, 1, 0, 0, 0, TimeSpan.Zero), new DateTimeOffset(2045, 1, 1, 0, 0, 0, TimeSpan.Zero));

    [Theory]
    [Troubles]
    public void Signing_requests(Trouble trouble) => Story.Tell(trouble, "certificatesigningrequests",
        [CertificateApprovingController.Create, CertificateSigningController.Create, CertificateCleaner.Create], static story => story
        .Then("a kubelet asks, a person asks, and somebody asks for too much", static c =>
        {
            c.Create(Request("kubelet", "kubernetes.io/kube-apiserver-client-kubelet", "O=system:nodes,CN=system:node:n1",
                "client auth, digital signature"));
            c.Create(Request("person", "kubernetes.io/kube-apiserver-client", "CN=alice", "client auth"));
            c.Create(Request("server", "kubernetes.io/kube-apiserver-client", "CN=alice", "server auth"));
        })
        .Then("a person approves both", static c =>
        {
            foreach (string name in (string[])["person", "server"])
            {
                c.Ask("PATCH", $"/apis/certificates.k8s.io/v1/certificatesigningrequests/{name}/approval",
                    $$$"""{"status":{"conditions":[{"type":"Approved","status":"True","reason":"r","lastUpdateTime":"{{{c.Now}}}"}]}}""",
                    "application/merge-patch+json").Taken();
            }
        })
        .Then("they are over", TimeSpan.FromHours(3), static _ => { }),
        new ControllerOptions
        {
            Signers = static random => ((string[])["kube-apiserver-client", "kube-apiserver-client-kubelet", "kubelet-serving"])
                .ToDictionary(static n => "kubernetes.io/" + n, _ => new ClusterSigner(Authority, Key, TimeSpan.FromDays(365), random)),
        });

    [Theory]
    [Troubles]
    public void Serving_certificates(Trouble trouble) => Story.Tell(trouble, "certificatesigningrequests", [KubeletServingApprover.Create],
        static story => story
        .Then("a node asks for an address that it does not have yet", static c =>
        {
            c.AddNode("n1");
            SubjectAlternativeNameBuilder names = new();
            names.AddIpAddress(IPAddress.Parse("192.0.2.7"));
            string request = Request("serving", "kubernetes.io/kubelet-serving", "O=system:nodes,CN=system:node:n1",
                "server auth, digital signature", names.Build());
            c.Ask("POST", "/apis/certificates.k8s.io/v1/certificatesigningrequests", request, "application/yaml",
                ("Impersonate-User", "system:node:n1"), ("Impersonate-Group", "system:nodes")).Taken();
        })
        .Then("now it has", static c => c.SetStatus("nodes/n1", "{addresses: [{type: InternalIP, address: 192.0.2.7}]}")));

    [Theory]
    [Troubles]
    public void Tokens_in_secrets(Trouble trouble) =>
    Story.Tell(trouble, "secrets serviceaccounts", [c => TokenSecretController.Create(c, new TokenSigner(Key.ExportPkcs8PrivateKeyPem()))],
        static story => story
        .Then("an account and a secret for its token", static c =>
        {
            c.Create("{apiVersion: v1, kind: ServiceAccount, metadata: {name: robot}}");
            c.Create("{apiVersion: v1, kind: Secret, metadata: {name: token, annotations: {kubernetes.io/service-account.name: robot}}, "
                + "type: kubernetes.io/service-account-token}");
        })
        .Then("the token is taken out", static c => c.Change("secrets/token", "{data: {token: null}}"))
        .Then("the account goes", static c => c.Delete("serviceaccounts/robot")), new ControllerOptions { RootCa = "authority" });

    [Theory]
    [Troubles]
    public void Join_tokens(Trouble trouble) =>
    Story.Tell(trouble, "secrets configmaps", [ClusterInfoSigner.Create, TokenCleaner.Create], static story => story
        .Then("the description of the cluster, and a token for an hour", static c =>
        {
            c.Create("{apiVersion: v1, kind: ConfigMap, metadata: {name: cluster-info, namespace: kube-public}, data: {kubeconfig: "
                + "content}}");
            c.Create($"{{apiVersion: v1, kind: Secret, metadata: {{name: bootstrap-token-abcdef, namespace: kube-system}}, type: "
                + $"bootstrap.kubernetes.io/token, stringData: {{token-id: abcdef, token-secret: 0123456789abcdef, "
                + $"usage-bootstrap-signing: 'true', expiration: '{c.Time.GetUtcNow().AddHours(1):yyyy-MM-ddTHH:mm:ssZ}'}}}}");
        })
        .Then("the description changes", static c => c.Change("configmaps/kube-public/cluster-info", "{data: {kubeconfig: other}}"))
        .Then("the hour is over", TimeSpan.FromHours(1), static _ => { }));

    private static string Request(string name, string signer, string subject, string usages, X509Extension? names = null)
    {
        CertificateRequest request = new(subject, Key, HashAlgorithmName.SHA256);
        if (names is not null)
        {
            request.CertificateExtensions.Add(names);
        }

        string pem = request.CreateSigningRequestPem();
        return $"{{apiVersion: certificates.k8s.io/v1, kind: CertificateSigningRequest, metadata: {{name: {name}}}, spec: {{signerName: "
            + $"{signer}, request: {Convert.ToBase64String(Encoding.ASCII.GetBytes(pem))}, usages: [{usages}]}}}}";
    }
}

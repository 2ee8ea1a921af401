using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>Tests the permissions of a node that joined by invitation, and how the cluster's controllers handle its requests.</summary>
public sealed class JoinRightsTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_node_gets_a_serving_certificate_for_its_own_address_and_no_other()
    {
        using ClusterClient up = new(cluster.Cluster.Layout, "ca", "super-admin", cluster.Cluster.Server.Port);
        Assert.Null(await JoinRights.EnsureAsync(up, [], None));
        RestConfig config = Kubeconfig.Parse(cluster.Cluster.KubeconfigFor("system:node:joined", "system:nodes"), "", "the test's")
            .ToRestConfig();
        using KubeClient node = new(config, TimeProvider.System);
        await cluster.UntilAsync<KubeObject>("the node's rights",
            async () => (await node.ListAsync(Resources.EndpointSlices, "", None)).Items[0], static _ => true);
        await node.CreateAsync(Resources.Nodes, "", JsonNode.Parse(
            """{"metadata":{"name":"joined"},"status":{"addresses":[{"type":"InternalIP","address":"192.0.2.50"},{"type":"Hostname","address":"joined"}]}}""")!, None);

        await AskAsync(node, "own", "192.0.2.50");
        await AskAsync(node, "foreign", "192.0.2.51");
        await cluster.UntilAsync(Resources.CertificateSigningRequests, "", "own", static r => r?.Status.Text("certificate").Length > 0);
        await cluster.UntilListAsync(Resources.Events, "default", static events => events.Any(static e =>
            e.Root.Get("involvedObject").Text("name") == "foreign"
                && e.Root.Text("message").Contains("192.0.2.51 is not an address of node joined", StringComparison.Ordinal)));
        Assert.Empty((await cluster.Client.GetAsync(Resources.CertificateSigningRequests, new ObjectKey("", "foreign"), None)).Status.Items(
            "conditions"));

        // When the node's address changes, the pending signing request is evaluated again.
        await node.PatchAsync(Resources.Nodes, new ObjectKey("", "joined"), PatchKind.Merge, JsonNode.Parse(
            """{"status":{"addresses":[{"type":"InternalIP","address":"192.0.2.51"}]}}""")!, RequestOptions.For("status"), None);
        await cluster.UntilAsync(Resources.CertificateSigningRequests, "", "foreign", static r => r?.Status.Text("certificate").Length > 0);
    }

    private static async Task AskAsync(KubeClient node, string name, string address)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("O=system:nodes, CN=system:node:joined", key, HashAlgorithmName.SHA256);
        SubjectAlternativeNameBuilder names = new();
        names.AddDnsName("joined");
        names.AddIpAddress(IPAddress.Parse(address));
        request.CertificateExtensions.Add(names.Build());
        await node.CreateAsync(Resources.CertificateSigningRequests, "", new JsonObject
        {
            ["metadata"] = new JsonObject { ["name"] = name },
            ["spec"] = new JsonObject
            {
                ["signerName"] = "kubernetes.io/kubelet-serving", ["usages"] = new JsonArray("digital signature", "server auth"),
                ["request"] = Convert.ToBase64String(Encoding.ASCII.GetBytes(request.CreateSigningRequestPem())),
            },
        }, None);
    }
}

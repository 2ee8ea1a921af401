using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Controllers;
using Kapell.Controllers.Certificates;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Controllers;

/// <summary>Tests which kubelet serving certificate requests are approved automatically.</summary>
public sealed class KubeletServingTests
{
    private static readonly KubeObject[] Nodes =
    [
        Node("a", "InternalIP 192.0.2.7", "ExternalIP 198.51.100.7", "Hostname a", "InternalDNS a.internal"),
        Node("b", "InternalIP 192.0.2.8"),
        Node("twin", "InternalIP 192.0.2.9", "InternalIP 192.0.2.8"), Node("odd", "InternalIP 10.96.0.1", "InternalIP 127.0.0.1"),
        Node("master", "InternalIP 192.0.2.1"),
        Node("kubernetes.default.svc", "InternalIP 192.0.2.10"), Node("old-master", "InternalIP 192.0.2.11", "InternalIP 192.0.2.12"),
        Node("shop", "InternalIP 10.200.3.4", "InternalIP 10.9.9.9"),
    ];

    private static readonly ServingNames Names = new(Nodes, [IPNetwork.Parse("10.96.0.0/12")],
        new HashSet<IPAddress> { IPAddress.Parse("192.0.2.1") },
        new HashSet<string> { "old-master", "192.0.2.12" },
        static n => n is "shop" ? "service default/shop" : n is "10.9.9.9" ? "pod default/p" : null);

    [Theory]
    [InlineData("a", "a 192.0.2.7", null)]
    [InlineData("a", "a", null)]
    [InlineData("a", "198.51.100.7 ::ffff:192.0.2.7", null)]
    [InlineData("kubernetes.default.svc", "192.0.2.10", null)]
    [InlineData("a", "", "DNS or IP subjectAltName is required")]
    [InlineData("a", "a b", "b is not the name of node a")]
    [InlineData("a", "a.internal", "a.internal is not the name of node a")]
    [InlineData("a", "a 192.0.2.8", "192.0.2.8 is not an address of node a")]
    [InlineData("twin", "192.0.2.8", "node b has the address 192.0.2.8 too")]
    [InlineData("odd", "10.96.0.1", "10.96.0.1 is in the range of the services")]
    [InlineData("odd", "127.0.0.1", "127.0.0.1 is an address of every machine")]
    [InlineData("master", "master", "an API server has an address of node master")]
    [InlineData("kubernetes.default.svc", "kubernetes.default.svc", "kubernetes.default.svc may be the name of a service")]
    [InlineData("new", "new", "there is no node new")]
    [InlineData("old-master", "old-master", "an API server has or had the name old-master")]
    [InlineData("old-master", "192.0.2.11", null)]
    [InlineData("old-master", "192.0.2.12", "an API server has or had the address 192.0.2.12")]
    [InlineData("shop", "shop", "service default/shop has the name shop")]
    [InlineData("shop", "10.200.3.4", "10.200.3.4 is in the range of the pods on node a")]
    [InlineData("shop", "10.9.9.9", "pod default/p has the address 10.9.9.9")]
    public void A_node_gets_its_own_names(string node, string names, string? fault) => Assert.Equal(fault, FaultOf(Request(node, names)));

    [Fact]
    public void A_node_cannot_request_the_certificate_of_another_node() =>
    Assert.Equal("system:node:b asks for the certificate of system:node:a", FaultOf(Request("a", "a", "system:node:b")));

    [Fact]
    public void The_approver_is_off_by_default_and_needs_the_service_range()
    {
        Assert.False(ControllerRegistry.IsEnabled(["*"], KubeletServingApprover.ControllerName, KubeletServingApprover.ControllerName));
        ControllerManagerFlags flags = new();
        flags.Set.Parse(["--kubeconfig=k", "--controllers=*,kubelet-serving-approver"]);
        Assert.Contains("--service-cluster-ip-range", Assert.Throws<FlagException>(flags.Check).Message, StringComparison.Ordinal);
        flags.Set.Parse(["--service-cluster-ip-range=10.96.0.0/12,fd00::/108"]);
        flags.Check();
        Assert.Equal([IPNetwork.Parse("10.96.0.0/12"), IPNetwork.Parse("fd00::/108")], flags.Options().ServiceCidrs);
    }

    private static string? FaultOf(KubeObject csr) => Names.FaultOf(csr, csr.Request()!); // the tests build valid requests

    private static KubeObject Node(string name, params string[] addresses) => KubeObject.From(new JsonObject
    {
        ["metadata"] = new JsonObject { ["name"] = name },
        ["spec"] = new JsonObject { ["podCIDRs"] = new JsonArray(name == "a" ? "10.200.3.0/24" : "10.201.0.0/24") },
        ["status"] = new JsonObject { ["addresses"] = new JsonArray(
            [.. addresses.Select(static a => (JsonNode)new JsonObject { ["type"] = a.Split(' ')[0], ["address"] = a.Split(' ')[1] })]) },
    });

    private static KubeObject Request(string node, string names, string user = "")
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new($"O=system:nodes, CN=system:node:{node}", key, HashAlgorithmName.SHA256);
        SubjectAlternativeNameBuilder alternatives = new();
        foreach (string name in names.Split(' ', StringSplitOptions.RemoveEmptyEntries))
        {
            if (IPAddress.TryParse(name, out IPAddress? address))
            {
                alternatives.AddIpAddress(address);
            }
            else
            {
                alternatives.AddDnsName(name);
            }
        }

        request.CertificateExtensions.Add(alternatives.Build());
        return KubeObject.From(new JsonObject
        {
            ["spec"] = new JsonObject
            {
                ["username"] = user.Length > 0 ? user : "system:node:" + node,
                ["groups"] = new JsonArray("system:nodes", "system:authenticated"),
                ["usages"] = new JsonArray("digital signature", "server auth"),
                ["request"] = Convert.ToBase64String(Encoding.ASCII.GetBytes(request.CreateSigningRequestPem())),
            },
        });
    }
}

using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Cluster.Objects;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>The applications that run well and get no clients, which <c>kapell status</c> must name.</summary>
public sealed class UnreachableSiteTests
{
    private const string Early = "2027-01-01T00:00:00Z";
    private static readonly DateTimeOffset Now = new(2027, 1, 2, 0, 0, 0, TimeSpan.Zero);

    [Theory]
    [InlineData("10.244.1.9", Early, "Cluster", "10.9.0.1", null)]
    [InlineData("10.244.1.8", Early, "Cluster", "10.9.0.1", "its EndpointSlices are outdated")]
    [InlineData("10.244.1.8", "2027-01-01T23:59:50Z", "Cluster", "10.9.0.1", null)]
    [InlineData("10.244.1.9", Early, "Local", "10.9.0.1", "no ready pod on server")]
    [InlineData("10.244.1.9", Early, "Local", "10.9.0.2", null)]
    [InlineData("10.244.1.9", Early, "Local", "192.0.2.7", null)]
    public void A_Service_is_named_if_it_leads_to_no_ready_pod(string endpoint, string readyAt, string policy, string address, string? said)
    {
        static KubeObject Node(string name, string own) =>
            Parse($$"""{metadata: {name: {{name}} }, status: {addresses: [{address: {{own}} }]} }""");
        KubeObject pod = Parse($$"""
            {metadata: {namespace: shop, name: mail-1, labels: {app: mail} }, spec: {nodeName: node1},
             status: {phase: Running, hostIP: 10.9.0.2, podIPs: [{ip: 10.244.1.9}],
               conditions: [{type: Ready, status: 'True', lastTransitionTime: '{{readyAt}}'}]} }
            """);
        KubeObject slice = Parse($$"""
            {metadata: {namespace: shop, labels: {kubernetes.io/service-name: mail} }, endpoints: [{addresses: [{{endpoint}}]}]}
            """);
        KubeObject service = Parse($$"""
            {metadata: {namespace: shop, name: mail, creationTimestamp: '{{Early}}'},
             spec: {type: LoadBalancer, selector: {app: mail}, ipFamilies: [IPv4], externalTrafficPolicy: {{policy}} },
             status: {loadBalancer: {ingress: [{ip: {{address}} }]} } }
            """);
        UnreachableServices services = new([Node("server", "10.9.0.1"), Node("node1", "10.9.0.2")], [pod], [slice], Now);

        ProblemException? found = services.Among([service]).SingleOrDefault();

        Assert.True(said is null ? found is null : found?.Why.Contains(said, StringComparison.Ordinal), found?.Why);
    }

    [Theory]
    [InlineData("site", 30, null)]
    [InlineData("site", 10, false)]
    [InlineData("site", -1, true)]
    [InlineData("unused", -1, null)]
    public void A_sites_certificate_is_named_once_its_renewal_is_overdue(string name, int daysLeft, bool? hasExpired)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using X509Certificate2 certificate = new CertificateRequest("CN=site", key, HashAlgorithmName.SHA256)
            .CreateSelfSigned(Now.AddDays(daysLeft - 90), Now.AddDays(daysLeft));
        string data = Convert.ToBase64String(Encoding.ASCII.GetBytes(certificate.ExportCertificatePem()));
        KubeObject secret = Parse($$"""{metadata: {namespace: shop, name: {{name}} }, data: {tls.crt: '{{data}}'} }""");
        KubeObject empty = Parse("{metadata: {namespace: shop, name: empty}, data: {tls.crt: ''}}");
        SiteCertificates sites = new([Parse("{metadata: {namespace: shop}, spec: {tls: [{secretName: site}, {secretName: empty}]}}")], []);

        Assert.Equal(hasExpired, sites.FindEnding([empty, secret], Now).Select(static found => (bool?)found.HasExpired).SingleOrDefault());
    }

    private static KubeObject Parse(string yaml) => KubeObject.From(YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _)!.AsObject());
}

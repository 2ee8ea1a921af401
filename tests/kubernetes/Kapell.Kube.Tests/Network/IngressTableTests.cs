using System.Net;
using Kapell.Machinery;
using Kapell.Traffic.Ingress;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class IngressTableTests
{
    [Theory]
    [InlineData("shop.example", "/", "shop")]
    [InlineData("SHOP.example", "/api", "api")]
    [InlineData("shop.example", "/api/v1", "api")]
    [InlineData("shop.example", "/apis", "shop")]
    [InlineData("shop.example", "/api/exact", "exact")]
    [InlineData("shop.example", "/api/exact/more", "api")]
    [InlineData("a.wild.example", "/x", "wild")]
    [InlineData("a.b.wild.example", "/x", "rest")]
    [InlineData("other.example", "/x", "rest")]
    public void The_host_decides_then_the_longest_path(string host, string path, string service)
    {
        IngressTable table = Table("""
            metadata: {name: i, namespace: shop}
            spec:
              defaultBackend: {service: {name: rest, port: {number: 80}}}
              rules:
              - host: shop.example
                http:
                  paths:
                  - {path: /, pathType: Prefix, backend: {service: {name: shop, port: {number: 80}}}}
                  - {path: /api, pathType: Prefix, backend: {service: {name: api, port: {number: 80}}}}
                  - {path: /api/exact, pathType: Exact, backend: {service: {name: exact, port: {number: 80}}}}
              - host: "*.wild.example"
                http: {paths: [{pathType: ImplementationSpecific, backend: {service: {name: wild, port: {number: 80}}}}]}
            """);
        Assert.Equal(service, table.Find(host, path)?.WhyNone);
        Assert.Empty(table.Unserved);
    }

    [Fact]
    public void The_first_of_many_rules_for_one_path_wins()
    {
        IEnumerable<string> paths = Enumerable.Range(0, 40)
            .Select(static i => $"{{path: {(i % 2 == 0 ? "/" : "/a")}, backend: {{service: {{name: s{i}}}}}}}");
        IngressTable table = Table($"{{metadata: {{name: i}}, spec: {{rules: [{{http: {{paths: [{string.Join(", ", paths)}]}}}}]}}}}");
        Assert.Equal("s0", table.Find("shop.example", "/")?.WhyNone);
    }

    [Fact]
    public void A_backend_that_is_no_service_is_named_and_no_other_rule_takes_its_place()
    {
        IngressTable table = Table("""
            metadata: {name: i, namespace: shop}
            spec:
              rules:
              - http:
                  paths:
                  - {path: /, pathType: Prefix, backend: {service: {name: shop, port: {number: 80}}}}
                  - {path: /icons, pathType: Prefix, backend: {resource: {apiGroup: k8s.example.com, kind: StorageBucket, name: icons}}}
            """);
        IngressBackend? found = table.Find("any", "/icons/a.png");
        Assert.Equal("ingress shop/i: the backend StorageBucket icons is not served: this controller forwards to services only",
            found?.WhyNone);
        Assert.Empty(found!.Endpoints);
        Assert.Equal("i", Assert.Single(table.Unserved).Ingress.Name);
    }

    /// <summary>Builds a table in which each backend has one endpoint and is named after its service.</summary>
    private static IngressTable Table(string ingress) =>
        new([YamlObject.Of(ingress)],
            static (_, reference) => new IngressBackend(reference.Text("name"), [new IPEndPoint(IPAddress.Loopback, 80)]),
            new(static _ => null, static _ => null));
}

using System.Diagnostics;
using System.Net;
using Kapell.Machinery;
using Kapell.Network.Proxy;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>Tests the nftables rules generated from Services and EndpointSlices.</summary>
public sealed class ServiceRulesTests
{
    private static readonly NodeFacts Node = new("n1", "zone-a");
    private static readonly ProxyOptions Options = new()
    {
        NodeName = "n1",
        ServiceRanges = [IPNetwork.Parse("10.96.0.0/12"), IPNetwork.Parse("fd00:1::/112")],
        ClusterRanges = [IPNetwork.Parse("10.244.0.0/16")],
        PodInterface = "kap1",
        PodInterfacePrefix = "kap",
    };

    [Fact]
    public void A_service_leads_to_each_of_its_ready_endpoints()
    {
        ServicePart part = ServiceRules.Of(Service(),
            [Slice(Endpoint("10.244.0.2"), Endpoint("10.244.0.3"), Endpoint("10.244.0.4", "{ready: false}"))], Node);

        Assert.Equal("goto ips_pick_2", Value(part, "ips", "10.96.0.10 . tcp . 80"));
        Assert.Equal("10.244.0.2 . 8080", Value(part, "ips_0", "10.96.0.10 . tcp . 80"));
        Assert.Equal("10.244.0.3 . 8080", Value(part, "ips_1", "10.96.0.10 . tcp . 80"));
        Assert.Null(Value(part, "ips_2", "10.96.0.10 . tcp . 80"));
    }

    [Fact]
    public void An_external_address_does_not_take_the_port_of_an_api_server()
    {
        ServicePart part = ServiceRules.Of(Service("externalIPs: [192.0.2.1, 192.0.2.2]"), [Slice(Endpoint("10.244.0.2"))],
            Node with { ApiServers = ["192.0.2.1:80", "192.0.2.2:6443"] });

        Assert.Null(Value(part, "ips", "192.0.2.1 . tcp . 80"));
        Assert.NotNull(Value(part, "ips", "192.0.2.2 . tcp . 80"));
        Assert.Equal(["192.0.2.1:80"], part.LeftOut);
    }

    [Fact]
    public void A_service_without_endpoints_is_refused() =>
        Assert.Equal("goto refuse", Value(ServiceRules.Of(Service(), [], Node), "closed_ips", "10.96.0.10 . tcp . 80"));

    [Fact]
    public void A_slice_with_the_headless_label_gets_no_traffic()
    {
        KubeObject slice = YamlObject.Of($$$"""
            {metadata: {name: s, labels: {service.kubernetes.io/headless: ""}}, addressType: IPv4,
             ports: [{name: "", port: 8080, protocol: TCP}], endpoints: [{{{Endpoint("10.244.0.2")}}}]}
            """);
        Assert.Equal("goto refuse", Value(ServiceRules.Of(Service(), [slice], Node), "closed_ips", "10.96.0.10 . tcp . 80"));
    }

    [Fact]
    public void A_terminating_endpoint_serves_only_while_there_is_no_other()
    {
        string terminating = Endpoint("10.244.0.2", "{ready: false, serving: true, terminating: true}");
        Assert.Equal("10.244.0.2 . 8080", Value(ServiceRules.Of(Service(), [Slice(terminating)], Node), "ips_0", "10.96.0.10 . tcp . 80"));
        Assert.Equal("10.244.0.3 . 8080",
            Value(ServiceRules.Of(Service(), [Slice(terminating, Endpoint("10.244.0.3"))], Node), "ips_0", "10.96.0.10 . tcp . 80"));
    }

    [Fact]
    public void A_terminating_endpoint_serves_but_does_not_count_for_the_health_check()
    {
        KubeObject service = Service("type: LoadBalancer, externalTrafficPolicy: Local, healthCheckNodePort: 30099");
        string terminating = Endpoint("10.244.0.2", "{ready: false, serving: true, terminating: true}");
        ServicePart draining = ServiceRules.Of(service, [Slice(terminating, Endpoint("10.244.1.2", node: "n2"))], Node);
        Assert.Equal((0, "10.244.0.2 . 8080"), (draining.LocalEndpoints, Value(draining, "ports_0", "tcp . 30080")));
        Assert.Equal(1, ServiceRules.Of(service, [Slice(terminating, Endpoint("10.244.0.3"))], Node).LocalEndpoints);
    }

    [Fact]
    public void A_node_port_masquerades_the_source_unless_the_policy_is_Local()
    {
        string[] endpoints = [Endpoint("10.244.0.2", node: "n1"), Endpoint("10.244.1.2", node: "n2")];
        ServicePart cluster = ServiceRules.Of(Service("type: NodePort"), [Slice(endpoints)], Node);
        Assert.Equal("goto ports_pick_2_masq", Value(cluster, "ports", "tcp . 30080"));

        ServicePart local = ServiceRules.Of(Service("type: NodePort, externalTrafficPolicy: Local"), [Slice(endpoints)], Node);
        Assert.Equal("goto ports_pick_1", Value(local, "ports", "tcp . 30080"));
        Assert.Equal("10.244.0.2 . 8080", Value(local, "ports_0", "tcp . 30080"));
        Assert.Equal("goto near_ports_pick_2", Value(local, "near_ports", "tcp . 30080"));

        ServicePart none = ServiceRules.Of(Service("type: NodePort, externalTrafficPolicy: Local"), [Slice(endpoints[1])], Node);
        Assert.Equal("drop", Value(none, "closed_ports", "tcp . 30080"));
    }

    [Fact]
    public void Hints_for_zones_count_when_every_endpoint_has_one()
    {
        string near = Endpoint("10.244.0.2", more: "hints: {forZones: [{name: zone-a}]}");
        string far = Endpoint("10.244.0.3", more: "hints: {forZones: [{name: zone-b}]}");
        Assert.Equal("goto ips_pick_1", Value(ServiceRules.Of(Service(), [Slice(near, far)], Node), "ips", "10.96.0.10 . tcp . 80"));
        Assert.Equal("goto ips_pick_3",
            Value(ServiceRules.Of(Service(), [Slice(near, far, Endpoint("10.244.0.4"))], Node), "ips", "10.96.0.10 . tcp . 80"));
    }

    [Fact]
    public void The_second_service_gets_a_shared_address_when_the_first_is_deleted()
    {
        RuleTable table = new();
        KubeObject a = Service("externalIPs: [192.0.2.1]");
        KubeObject b = YamlObject.Of(
            "{apiVersion: v1, kind: Service, metadata: {name: b, namespace: default}, spec: {clusterIP: 10.96.0.11, externalIPs: "
                + "[192.0.2.1], ports: [{port: 80}]}}");
        table.Replace(a.Key, ServiceRules.Of(a, [Slice(Endpoint("10.244.0.2"))], Node), new RuleChanges());
        RuleChanges second = new();
        table.Replace(b.Key, ServiceRules.Of(b, [Slice(Endpoint("10.244.0.9"))], Node), second);
        Assert.DoesNotContain(second.Added, e => e.Key.Key.StartsWith("192.0.2.1", StringComparison.Ordinal));

        RuleChanges gone = new();
        table.Replace(a.Key, ServicePart.None, gone);
        Assert.Contains(gone.Added, e => e.Key.Map == "ips_0" && e.Value == "10.244.0.9 . 8080");
    }

    [Fact]
    public void The_same_service_again_changes_nothing()
    {
        RuleTable table = new();
        KubeObject service = Service("type: NodePort, sessionAffinity: ClientIP");
        table.Replace(service.Key, ServiceRules.Of(service, [Slice(Endpoint("10.244.0.2"))], Node), new RuleChanges());
        RuleChanges again = new();
        table.Replace(service.Key, ServiceRules.Of(service, [Slice(Endpoint("10.244.0.2"))], Node), again);
        Assert.True(again.IsEmpty);
    }

    /// <summary>Loads every kind of rule into the real kernel, in the test's own network namespace.</summary>
    [Fact]
    public void The_kernel_accepts_the_rules_and_their_changes()
    {
        Assert.SkipUnless(File.Exists("/usr/sbin/nft") && MayUnshare(), "needs root and nftables");
        RuleTable table = new();
        NftScript script = new(Options);
        RuleChanges changes = new();
        string balancer = "type: LoadBalancer, externalTrafficPolicy: Local, loadBalancerSourceRanges: [10.0.0.0/8], externalIPs: "
            + "[192.0.2.7]";
        (string Name, KubeObject Service)[] services =
        [
            ("plain", Service()), ("sticky", Named("sticky", "10.96.0.12", 30081, "type: NodePort, sessionAffinity: ClientIP")),
            ("balancer", Named("balancer", "10.96.0.13", 30082, balancer, "status: {loadBalancer: {ingress: [{ip: 192.0.2.9}]}}")),
            ("six", Named("six", "fd00:1::5", 30083, "type: NodePort")),
        ];
        foreach ((_, KubeObject service) in services)
        {
            table.Replace(service.Key, ServiceRules.Of(service, [Slice(Endpoint("10.244.0.2", node: "n1"), Endpoint("10.244.0.3"))], Node),
                changes);
        }

        string text = script.Everything(table);
        foreach (KubeObject[] step in (KubeObject[][])[[services[0].Service, services[1].Service], [services[2].Service]])
        {
            RuleChanges next = new();
            foreach (KubeObject service in step)
            {
                table.Replace(service.Key,
                    ServiceRules.Of(service, [Slice(Endpoint("10.244.0.5"), Endpoint("10.244.0.6"), Endpoint("10.244.0.7"))], Node), next);
            }

            text += script.Changes(next);
        }

        RuleChanges end = new();
        foreach ((_, KubeObject service) in services)
        {
            table.Replace(service.Key, ServicePart.None, end);
        }

        Assert.Equal("", Nft(text + script.Changes(end)));
        Assert.Empty(table.Elements);
    }

    [Fact]
    public void The_rules_for_an_endpoint_count_go_with_the_last_service_that_had_it()
    {
        Assert.SkipUnless(File.Exists("/usr/sbin/nft") && MayUnshare(), "needs root and nftables");
        using TestFolder folder = new();
        RuleTable table = new();
        NftScript script = new(Options);
        KubeObject[] services = [Named("a", "10.96.0.12", 30081, "type: NodePort"), Named("b", "10.96.0.13", 30082, "type: NodePort")];
        List<string> transactions = [script.Everything(table)];
        void Scale(KubeObject service, int count)
        {
            RuleChanges changes = new();
            KubeObject slice = Slice([.. Enumerable.Range(2, count).Select(static i => Endpoint($"10.244.0.{i}"))]);
            table.Replace(service.Key, ServiceRules.Of(service, [slice], Node), changes);
            transactions.Add(script.Changes(changes));
        }

        Random random = new(1);
        for (int step = 0; step < 60; step++)
        {
            Scale(services[random.Next(2)], random.Next(8));
        }

        foreach (int count in (int[])[1, 2, 1, 2, 1])
        {
            Array.ForEach(services, service => Scale(service, count));
        }

        foreach ((int number, string transaction) in transactions.Index())
        {
            folder.Write($"{number:000}.nft", transaction);
        }

        const string Apply = "set -e; for file in *.nft; do nft -f $file; done; nft list ruleset";
        using Process nft = Process.Start(
            new ProcessStartInfo("unshare", ["-n", "sh", "-c", Apply]) { WorkingDirectory = folder.Path, RedirectStandardOutput = true })!;
        string rules = nft.StandardOutput.ReadToEnd();
        nft.WaitForExit();
        Assert.Equal(0, nft.ExitCode);
        Assert.Contains("chain ports_pick_1_masq", rules, StringComparison.Ordinal);
        Assert.DoesNotMatch("_pick_[3-7]|(ips|ports)_[2-7]", rules);
    }

    [Fact]
    public void The_kernel_accepts_two_spellings_of_one_address_and_a_dotted_IPv6_address()
    {
        Assert.SkipUnless(File.Exists("/usr/sbin/nft") && MayUnshare(), "needs root and nftables");
        RuleTable table = new();
        KubeObject[] services =
        [
            Named("a", "fd00:1::5", 0, "externalIPs: ['2001:db8::a', '2001:db8::5efe:1.2.3.4']"),
            Named("b", "fd00:1::6", 0, "externalIPs: ['2001:DB8:0::A'], externalTrafficPolicy: Local"),
        ];
        foreach (KubeObject service in services)
        {
            table.Replace(service.Key, ServiceRules.Of(service, [], Node), new RuleChanges());
        }

        Assert.Equal(4, table.Elements.Count());
        Assert.Equal("", Nft(new NftScript(Options).Everything(table)));
    }

    [Fact]
    public void Affinity_sets_have_no_size_for_which_the_kernel_would_allocate()
    {
        ServicePart part = ServiceRules.Of(Service("sessionAffinity: ClientIP"), [Slice(Endpoint("10.244.0.2"))], Node);
        Assert.DoesNotContain("size", part.Chains.SelectMany(static c => c.Sets).First(), StringComparison.Ordinal);
    }

    private static string Nft(string commands)
    {
        using Process nft = Process.Start(
            new ProcessStartInfo("unshare", ["-n", "nft", "-f", "-"]) { RedirectStandardInput = true, RedirectStandardError = true })!;
        nft.StandardInput.Write(commands);
        nft.StandardInput.Close();
        string said = nft.StandardError.ReadToEnd();
        nft.WaitForExit();
        return said;
    }

    private static string? Value(ServicePart part, string map, string key) =>
        part.Elements.Where(e => e.Key.Map == map && e.Key.Key == key).Select(e => e.Value).SingleOrDefault();

    [Theory]
    [InlineData("' 10.0.0.0/8, 192.0.2.7/24 '", "", "ip saddr { 10.0.0.0/8, 192.0.2.0/24 } return; drop")]
    [InlineData("10.0.0.0/8", "192.0.2.0/24", "ip saddr { 192.0.2.0/24 } return; drop")]
    [InlineData("'all/0, 10.0.0.0/8'", "", "ip saddr { 10.0.0.0/8 } return; drop")]
    [InlineData("10.0.0.0/33", "", "drop")]
    [InlineData("''", "'::/0'", "drop")]
    [InlineData("0.0.0.0/0", "", "")]
    [InlineData("' '", "", "")]
    public void Source_ranges_come_from_the_field_or_else_the_annotation_and_a_bad_one_admits_nobody(
        string annotation, string field, string rules)
    {
        KubeObject service = YamlObject.Of($$"""
            metadata: {name: a, namespace: default, annotations: {service.beta.kubernetes.io/load-balancer-source-ranges: {{annotation}} } }
            spec: {type: LoadBalancer, clusterIP: 10.96.0.10, ports: [{port: 80}], loadBalancerSourceRanges: [{{field}}]}
            status: {loadBalancer: {ingress: [{ip: 192.0.2.9}] } }
            """);
        Assert.Equal(rules, string.Join("; ", ServiceRules.Of(service, [], Node).Chains.SelectMany(static c => c.Rules)));
    }

    [Theory]
    [InlineData("LoadBalancer", "10.0.0.0/8, 192.0.2.0/24", "")]
    [InlineData("LoadBalancer", "10.0.0.0/8 192.0.2.0/24", "must be a valid CIDR value")]
    [InlineData("ClusterIP", "10.0.0.0/8", "may only be used when `type` is 'LoadBalancer'")]
    public void The_annotation_of_source_ranges_is_validated(string type, string ranges, string fault)
    {
        KubeObject service = YamlObject.Of(
            $"metadata:\n  annotations:\n    service.beta.kubernetes.io/load-balancer-source-ranges: {ranges}\nspec:\n  type: {type}");
        Assert.Equal(fault, string.Concat(Kapell.Kinds.Resources.Core.ServiceValidation.Service(service.ToNode())
            .Where(static e => e.Path.ToString().StartsWith("metadata", StringComparison.Ordinal))
            .Select(static e => e.Detail.Split(',')[0])));
    }

    private static KubeObject Service(string spec = "type: ClusterIP") => Named("web", "10.96.0.10", 30080, spec);

    private static KubeObject Named(string name, string ip, int nodePort, string spec, string more = "status: {}") => YamlObject.Of($$$"""
        {apiVersion: v1, kind: Service, metadata: {name: {{{name}}}, namespace: default}, {{{more}}},
         spec: {clusterIP: "{{{ip}}}", clusterIPs: ["{{{ip}}}"], {{{spec}}}, ports: [{port: 80, nodePort: {{{(spec == "type: ClusterIP" ? 0 : nodePort)}}}}]}}
        """);

    private static KubeObject Slice(params string[] endpoints) => YamlObject.Of($$$"""
        {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: s, namespace: default}, addressType: IPv4,
         ports: [{name: "", port: 8080, protocol: TCP}], endpoints: [{{{string.Join(", ", endpoints)}}}]}
        """);

    private static string Endpoint(string ip, string conditions = "{ready: true}", string node = "n1", string more = "hints: {}") =>
        $"{{addresses: [{ip}], conditions: {conditions}, nodeName: {node}, {more}}}";

    /// <summary>False without root, and for root in a container without privileges.</summary>
    private static bool MayUnshare()
    {
        using Process process = Process.Start(new ProcessStartInfo("unshare", ["-n", "true"]) { RedirectStandardError = true })!;
        process.WaitForExit();
        return process.ExitCode == 0;
    }
}

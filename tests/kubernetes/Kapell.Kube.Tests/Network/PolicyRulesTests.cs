using System.Text.RegularExpressions;
using Kapell.Machinery;
using Kapell.Network.Policies;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class PolicyRulesTests
{
    private static readonly KubeObject[] Pods =
    [
        Pod("db", "a", "10.0.0.1", "containers: [{ports: [{name: sql, containerPort: 5432}]}]"), Pod("web", "a", "10.0.0.2"),
        Pod("web", "b", "10.0.0.3"),
    ];

    [Fact]
    public void Without_a_policy_there_is_no_table() => Assert.Equal("add table ip t\ndelete table ip t\n", Write());

    [Theory]
    [InlineData("kube-system", "kapell-ingress", true)]
    [InlineData("ingress-nginx", "ingress-nginx", true)]
    [InlineData("kube-system", "traefik", false)]
    [InlineData("other", "kapell-ingress", false)]
    public void The_ingress_is_a_pod_with_the_bridge_addresses_of_the_servers(string space, string name, bool isAdmitted)
    {
        static KubeObject Node(int n) =>
            YamlObject.Of($"{{spec: {{podCIDRs: [10.9.{n}.0/24]}}, status: {{addresses: [{{address: 192.0.2.{n}}}]}}}}");
        PolicyRules rules = new(false, Pods, static n => new Dictionary<string, string> { ["name"] = n })
        {
            Ingress = BuiltInPeers.Ingress(YamlObject.Of("endpoints: [{addresses: [192.0.2.1]}]"), [Node(1), Node(2)],
                [YamlObject.Of("metadata: {name: ingress-nginx, labels: {kapell.io/ingress: ingress-nginx}}")]),
        };
        string script = rules.Write("t", [YamlObject.Of($$"""
            metadata: {name: p, namespace: a}
            spec:
              podSelector: {}
              ingress:
              - from:
                - namespaceSelector: {matchLabels: {name: {{space}} } }
                  podSelector: {matchLabels: {app.kubernetes.io/name: {{name}} } }
            """)]);
        Assert.Equal(isAdmitted, script.Contains("elements = { 10.9.1.1 }", StringComparison.Ordinal));
    }

    [Fact]
    public void Strict_DNS_sends_queries_through_the_egress_rules()
    {
        KubeObject policy = YamlObject.Of("""
            metadata: {name: p, namespace: a}
            spec: {podSelector: {}, egress: [{to: [{namespaceSelector: {}, podSelector: {matchLabels: {k8s-app: kube-dns}}}]}]}
            """);
        string strict = new PolicyRules(false, Pods, static _ => null) { StrictDns = [BuiltInPeers.Dns("10.0.0.9")] }.Write("t", [policy]);
        Assert.Contains("daddr 10.0.0.9 meta l4proto { tcp, udp } th dport 53 ip saddr vmap @outgoing", strict, StringComparison.Ordinal);
        Assert.Contains("elements = { 10.0.0.9 }", strict, StringComparison.Ordinal);
        Assert.DoesNotContain("hook input", Write(policy), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("{podSelector: {matchLabels: {app: db}}}", "chain rules_e3b0c44298fc1c149afbf4c8 {\ndrop\n}")]
    [InlineData("{podSelector: {matchLabels: {app: db}}, ingress: [{}]}", "{\nreturn\ndrop\n}")]
    [InlineData("{podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}], ports: [{port: "
        + "sql}]}]}", "tcp dport 5432 return")]
    [InlineData("{podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]}",
        "elements = { 10.0.0.2 } }")]
    [InlineData("{podSelector: {matchLabels: {app: db}}, ingress: [{from: [{namespaceSelector: {matchLabels: {name: b}}}]}]}",
        "elements = { 10.0.0.3 } }")]
    [InlineData("{podSelector: {}, policyTypes: [Egress], egress: [{to: [{ipBlock: {cidr: 192.0.2.0/24, except: [192.0.2.9/32]}}], ports: "
        + "[{protocol: UDP, port: 53, endPort: 54}]}]}", "ip daddr 192.0.2.0/24 ip daddr != 192.0.2.9/32 udp dport 53-54 return")]
    public void A_policy_lets_through_only_what_it_names(string spec, string wanted) =>
        Assert.Contains(wanted, Write(YamlObject.Of($"{{metadata: {{name: p, namespace: a}}, spec: {spec}}}")), StringComparison.Ordinal);

    [Fact]
    public void Pods_with_the_same_rules_share_a_chain()
    {
        string text = Write(YamlObject.Of(
            "{metadata: {name: p, namespace: a}, spec: {podSelector: {}, ingress: [{ports: [{port: 80}]}]}}"));
        Assert.Equal(1, text.Split("chain rules_").Length - 1);
        Assert.Contains("10.0.0.1 : jump", text, StringComparison.Ordinal);
        Assert.DoesNotContain("10.0.0.3 : jump", text, StringComparison.Ordinal);
    }

    [Fact]
    public void A_selector_is_not_parsed_again_for_each_pod()
    {
        KubeObject[] pods = [.. Enumerable.Range(1, 200).Select(static i => Pod($"p{i}", "a", $"10.0.0.{i}"))];
        KubeObject[] policies = [.. Enumerable.Repeat(
            YamlObject.Of("{metadata: {name: p, namespace: a}, spec: {podSelector: {matchLabels: {app: other}}}}"), 200)];
        long before = GC.GetAllocatedBytesForCurrentThread();
        new PolicyRules(false, pods, static _ => null).Write("t", policies);
        Assert.InRange((GC.GetAllocatedBytesForCurrentThread() - before) / (pods.Length * policies.Length), 0, 150);
    }

    [Fact]
    public void A_refused_policy_closes_its_own_pods_and_no_others()
    {
        KubeObject bad = Policy("a", "ingress: [{}, {from: [{ipBlock: {cidr: 10.0.0.0/8, except: [010.1.0.0/16]}}]}]");
        PolicyRules rules = new(false, Pods, static _ => null);
        string text = rules.Write("t", [bad, Policy("b", "ingress: [{ports: [{port: 80}]}]")]);

        Assert.Same(bad, Assert.Single(rules.Refused).Policy);
        Assert.Equal(("drop", "tcp dport 80 return\ndrop"), (ChainOf(text, "10.0.0.1"), ChainOf(text, "10.0.0.3")));
    }

    [Fact]
    public void Long_lists_of_peers_and_ports_make_one_rule()
    {
        string peers = string.Join(", ", Enumerable.Range(1, 200).Select(static i => $"{{ipBlock: {{cidr: 10.{i}.0.0/16}}}}"));
        string ports = string.Join(", ", Enumerable.Range(1, 200).Select(static i => $"{{port: {i}}}"));
        string text = Write(Policy("b", $"ingress: [{{from: [{peers}], ports: [{ports}]}}]"));
        Assert.Matches(@"^ip saddr @\w+ tcp dport @\w+ return\ndrop$", ChainOf(text, "10.0.0.3"));
    }

    [Fact]
    public void A_named_port_opens_only_the_pods_that_declare_it()
    {
        string incoming = Write(Policy("a", "ingress: [{ports: [{port: sql}]}]"));
        Assert.Equal(("tcp dport 5432 return\ndrop", "drop"), (ChainOf(incoming, "10.0.0.1"), ChainOf(incoming, "10.0.0.2")));

        string outgoing = Write(Policy("b", "policyTypes: [Egress], egress: [{to: [{namespaceSelector: {}}], ports: [{port: sql}]}]"));
        string set = Regex.Match(outgoing, @"set (\w+) .* = { 10.0.0.1 }").Groups[1].Value;
        Assert.Equal($"ip daddr @{set} tcp dport 5432 return\ndrop", ChainOf(outgoing, "10.0.0.3"));
    }

    [Fact]
    public void An_address_that_two_pods_report_is_one_key()
    {
        string text = new PolicyRules(false, [Pod("old", "a", "10.0.0.1"), Pod("new", "b", "10.0.0.1")], static _ => null)
            .Write("t", [Policy("a", "ingress: []"), Policy("b", "ingress: [{}]")]);
        Assert.Equal(1, text.AsSpan().Count("10.0.0.1 : jump"));
    }

    [Fact]
    public void A_sandbox_is_restricted_before_its_status_has_its_address_and_held_until_its_pod_is_known()
    {
        const string Uid = "00000000-0000-0000-0000-000000000001";
        static Sandbox Cached(string ns, string name, string address) => Sandbox.Parse(System.Text.Encoding.UTF8.GetBytes($$"""
            {"cniArgs": [["K8S_POD_UID", "{{Uid}}"], ["K8S_POD_NAMESPACE", "{{ns}}"], ["K8S_POD_NAME", "{{name}}"]],
             "result": {"ips": [{"address": "{{address}}/24"}]} }
            """));
        KubeObject restarted =
            YamlObject.Of($"{{metadata: {{name: db, namespace: a, uid: '{Uid}'}}, status: {{podIPs: [{{ip: 10.0.0.1}}]}}}}");
        PolicyRules rules = new(false, [restarted], static _ => null)
        {
            Bridge = "pods",
            LocalRanges = [System.Net.IPNetwork.Parse("10.0.0.0/24")],
            Local = new LocalPods([Cached("a", "db", "10.0.0.7"), Cached("a", "new", "10.0.0.8"), Cached("open", "new", "10.0.0.9")]),
        };

        string script = rules.Write("t", [Policy("a", "ingress: []")]);

        Assert.Equal("drop", ChainOf(script, "10.0.0.7"));
        Assert.DoesNotContain("10.0.0.1", script, StringComparison.Ordinal);
        Assert.Contains("ip saddr 10.0.0.0/24 ip saddr != { 10.0.0.7, 10.0.0.9 } drop\nct state", script, StringComparison.Ordinal);
    }

    private static KubeObject Policy(string ns, string spec) =>
        YamlObject.Of($"{{metadata: {{name: p, namespace: {ns}}}, spec: {{podSelector: {{}}, {spec}}}}}");

    private static string ChainOf(string script, string address)
    {
        string name = Regex.Match(script, address + @" : jump (\w+)").Groups[1].Value;
        return script.Split($"chain {name} {{\n")[1].Split("\n}")[0];
    }

    private static string Write(params KubeObject[] policies) =>
        new PolicyRules(false, Pods, ns => new Dictionary<string, string> { ["name"] = ns }).Write("t", policies);

    private static KubeObject Pod(string app, string ns, string ip, string spec = "") =>
        YamlObject.Of($"{{metadata: {{name: {app}, namespace: {ns}, labels: {{app: {app}}}}}, spec: {{{spec}}}, status: {{podIPs: [{{ip: "
            + $"{ip}}}]}}}}");
}

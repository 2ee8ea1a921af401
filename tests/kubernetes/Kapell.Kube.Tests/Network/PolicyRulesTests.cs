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
    [InlineData("{podSelector: {matchLabels: {app: db}}}", "chain rules_e3b0c44298fc {\ndrop\n}")]
    [InlineData("{podSelector: {matchLabels: {app: db}}, ingress: [{}]}", "{\nreturn\ndrop\n}")]
    [InlineData("{podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}], ports: [{port: "
        + "sql}]}]}", "tcp dport 5432 return")]
    [InlineData("{podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]}",
        "elements = { 10.0.0.2 } }")]
    [InlineData("{podSelector: {matchLabels: {app: db}}, ingress: [{from: [{namespaceSelector: {matchLabels: {name: b}}}]}]}",
        "elements = { 10.0.0.3 } }")]
    [InlineData("{podSelector: {}, policyTypes: [Egress], egress: [{to: [{ipBlock: {cidr: 192.0.2.0/24, except: [192.0.2.9/32]}}], ports: "
        + "[{protocol: UDP, port: 53, endPort: 54}]}]}", "ip daddr 192.0.2.0/24 ip daddr != { 192.0.2.9/32 } udp dport 53-54 return")]
    public void A_policy_lets_through_only_what_it_names(string spec, string wanted) =>
        Assert.Contains(wanted, Write(YamlObject.Of($"{{metadata: {{name: p, namespace: a}}, spec: {spec}}}")), StringComparison.Ordinal);

    [Fact]
    public void Pods_with_the_same_rules_share_a_chain()
    {
        string text = Write(YamlObject.Of(
            "{metadata: {name: p, namespace: a}, spec: {podSelector: {}, ingress: [{ports: [{port: 80}]}]}}"));
        Assert.Equal(2, text.Split("chain ").Length - 1); // the pods' shared chain and the dispatch chain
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

    private static string Write(params KubeObject[] policies) =>
        new PolicyRules(false, Pods, ns => new Dictionary<string, string> { ["name"] = ns }).Write("t", policies);

    private static KubeObject Pod(string app, string ns, string ip, string spec = "") =>
        YamlObject.Of($"{{metadata: {{name: {app}, namespace: {ns}, labels: {{app: {app}}}}}, spec: {{{spec}}}, status: {{podIPs: [{{ip: "
            + $"{ip}}}]}}}}");
}

using System.Runtime.InteropServices;
using System.Text.Json;
using Kapell.Core.Services;
using Kapell.Machinery;
using Kapell.Network.Proxy;

namespace Kapell.Network.Policies;

/// <summary>
/// Translates one NetworkPolicy, within a budget. Long lists of peers and ports become sets, so that a rule costs their sum and not their
/// product.
/// </summary>
/// <param name="chains">The chains of the pods that the policy selects.</param>
internal sealed class PolicyCompiler(KubeObject policy, IpFamily family, IReadOnlyList<PolicyChain> chains)
{
    private const int RulesMax = 20_000, MoreRulesPerChain = 100;
    private const int RulesPerSet = 10, ElementsPerRule = 20; // the cost of a set, in rules
    private const int ComparisonsMax = 20_000_000, SelectorBytesPerComparison = 100;
    private const int ComparisonsPerMatch = 20; // a matching address or port is also formatted and sorted

    // The kernel finds sets by a linear search, so short lists get a rule for each item instead.
    private const int ShortListMax = 4;

    private readonly Dictionary<string, string> _sets = new(StringComparer.Ordinal);

    private readonly RuleBudget _rules = new(RulesMax + ((long)MoreRulesPerChain * chains.Count),
        $"it needs more than {RulesMax} rules on a node; merge rules that have the same ports, or split the policy");

    private readonly RuleBudget _comparisons = new(ComparisonsMax,
        $"its selectors and named ports need more than {ComparisonsMax} comparisons with pods; use fewer, or split the policy");

    /// <summary>Adds all of the policy's rules to its chains, or none.</summary>
    /// <returns>The sets that the rules use: each name with its definition.</returns>
    /// <exception cref="RulesRefusedException">The policy is too large, or has an invalid CIDR.</exception>
    public IReadOnlyDictionary<string, string> Compile(PolicyPods sources, PolicyPods destinations)
    {
        List<(PolicyChain Chain, string Rule)> rules = [];
        foreach (IGrouping<bool, PolicyChain> direction in chains.GroupBy(static c => c.IsIncoming))
        {
            bool isIncoming = direction.Key;
            rules.AddRange(policy.Spec.Items(isIncoming ? "ingress" : "egress")
                .SelectMany(rule => Rules(rule, isIncoming, direction, isIncoming ? sources : destinations)));
        }

        foreach ((PolicyChain chain, string rule) in rules)
        {
            chain.Rules.Add(rule);
        }

        return _sets;
    }

    private IEnumerable<(PolicyChain, string)> Rules(JsonElement rule, bool isIncoming, IEnumerable<PolicyChain> targets, PolicyPods pods)
    {
        string side = $"{family.Table} {(isIncoming ? "saddr" : "daddr")}";
        JsonElement[] peers = [.. rule.Items(isIncoming ? "from" : "to")];
        PolicyPod[] selected = [.. peers.Where(static p => !p.Has("ipBlock")).SelectMany(p => Selected(p, pods)).Distinct()];
        string[] addresses = peers.Length == 0 ? [""] : [.. MatchPods(side, selected), .. MatchBlocks(side, peers)];

        JsonElement[] ports = [.. rule.Items("ports")];
        (string Protocol, string Name)[] names = [.. ports.Where(IsNamed).Select(static p => (ProtocolOf(p), p.Text("port")))];
        string[] numbered = ports.Length == 0 ? [""] : MatchPorts(ports.Where(static p => !IsNamed(p)).Select(RangeOf));
        List<string> shared = Product(addresses, numbered);
        if (!isIncoming && names.Length > 0)
        {
            // The destination resolves a port's name. A rule without peers allows that number at any address.
            var byPort = (peers.Length == 0 ? pods.All : selected)
                .SelectMany(pod => Resolve(names, pod.NamedPorts), static (pod, port) => (Pod: pod, Port: port))
                .GroupBy(static p => p.Port, static p => p.Pod);
            shared.AddRange(byPort.SelectMany(same => Product(peers.Length == 0 ? [""] : MatchPods(side, same), MatchPorts([same.Key]))));
        }

        foreach (PolicyChain chain in targets)
        {
            List<string> own = isIncoming && names.Length > 0 ? Product(addresses, MatchPorts(Resolve(names, chain.NamedPorts))) : [];
            _rules.Spend(shared.Count + own.Count);
            foreach (string line in shared.Concat(own))
            {
                yield return (chain, line);
            }
        }
    }

    // MatchPorts returns at most a few matches for each protocol, so the product is linear in the addresses.
    private static List<string> Product(string[] addresses, string[] ports) =>
        [.. addresses.SelectMany(address => ports.Select(port => $"{address}{port}return\n"))];

    private IEnumerable<PolicyPod> Selected(JsonElement peer, PolicyPods pods)
    {
        IEnumerable<PolicyPod> candidates = peer.Has("namespaceSelector") ? pods.All : pods.ByNamespace[policy.Namespace];
        _comparisons.Spend(candidates.Count() * (1L + (JsonMarshal.GetRawUtf8Value(peer).Length / SelectorBytesPerComparison)));
        Func<KubeObject, bool> selects = PolicyMatch.Peer(policy, peer, pods.NamespaceLabels);
        return candidates.Where(pod => selects(pod.Object));
    }

    private (string Protocol, string? Range)[] Resolve((string Protocol, string Name)[] names, ILookup<string, long> declared)
    {
        (string, string?)[] ports = [.. names.Distinct().SelectMany(n => declared[n.Name].Select(number => (n.Protocol, $"{number}")))];
        _comparisons.Spend(names.Length + ((long)ComparisonsPerMatch * ports.Length));
        return ports;
    }

    private string[] MatchPods(string side, IEnumerable<PolicyPod> pods)
    {
        string[] addresses = [.. pods.SelectMany(static p => p.Addresses).Distinct().Order(StringComparer.Ordinal)];
        _comparisons.Spend((long)ComparisonsPerMatch * addresses.Length);
        return addresses.Length == 0 ? [] : [$"{side} {Set("pods", $"type {family.AddressType};", addresses)} "];
    }

    private IEnumerable<string> MatchBlocks(string side, JsonElement[] peers)
    {
        List<string> whole = [], partial = [];
        IEnumerable<JsonElement> blocks = peers.Where(static p => p.Has("ipBlock")).Select(static p => p.Get("ipBlock"));
        foreach (JsonElement block in blocks.Where(b => IpFamily.Of(b.Text("cidr")) == family))
        {
            string cidr = Cidr(block.Text("cidr"));
            string[] except = [.. block.Items("except").Select(e => Cidr(e.ToString()))];
            if (except.Length == 0)
            {
                whole.Add(cidr);
                continue;
            }

            partial.Add($"{side} {cidr} " + string.Concat(Operands(family.AddressType, except).Select(e => $"{side} != {e} ")));
        }

        return Operands(family.AddressType, [.. whole]).Select(range => $"{side} {range} ").Concat(partial);
    }

    /// <param name="ports">A null range stands for all ports of the protocol.</param>
    private string[] MatchPorts(IEnumerable<(string Protocol, string? Range)> ports) =>
    [
        .. ports.Distinct().GroupBy(static p => p.Protocol, static p => p.Range).SelectMany(ranges => ranges.Contains(null)
            ? [$"meta l4proto {ranges.Key} "]
            : Operands("inet_service", [.. ranges.OfType<string>()]).Select(range => $"{ranges.Key} dport {range} ")),
    ];

    private string[] Operands(string type, string[] ranges) =>
        ranges.Length <= ShortListMax ? ranges : [Set("ranges", $"type {type}; flags interval; auto-merge;", ranges)];

    private string Set(string prefix, string declaration, string[] elements)
    {
        string definition = $"{declaration} elements = {{ {string.Join(", ", elements)} }}";
        string name = PolicyChain.NameOf(prefix, definition);
        if (_sets.TryAdd(name, definition))
        {
            _rules.Spend(RulesPerSet + (elements.Length / ElementsPerRule));
        }

        return "@" + name;
    }

    private string Cidr(string text) => NftAddress.OfRange(text) is { } range && IpFamily.Of(range) == family ? range
        : throw new RulesRefusedException($"\"{text}\" is not a valid {family.ApiName} CIDR; correct the ipBlock");

    private static bool IsNamed(JsonElement port) => port.Get("port").ValueKind == JsonValueKind.String;

    private static string ProtocolOf(JsonElement port) => port.Text("protocol") is { Length: > 0 } given ? given.ToLowerInvariant() : "tcp";

    private static (string Protocol, string? Range) RangeOf(JsonElement port)
    {
        long first = port.Long("port"), last = port.Long("endPort");
        string range = last > first ? $"{first}-{last}" : $"{first}";
        return (ProtocolOf(port), port.Has("port") ? range : null);
    }
}

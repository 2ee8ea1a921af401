using System.Net;
using System.Text;
using Kapell.Core.Services;
using Kapell.Machinery;
using Kapell.Network.Proxy;

namespace Kapell.Network.Policies;

/// <summary>
/// Translates NetworkPolicies into nftables rules for one address family. A pod that a policy selects gets only the traffic that its
/// policies allow. Pods with identical rules share one chain. Pure.
/// </summary>
/// <param name="namespaceLabels">Returns the labels of a namespace, or null if it is unknown.</param>
internal sealed class PolicyRules(bool isV6, IReadOnlyList<KubeObject> pods,
    Func<string, IReadOnlyDictionary<string, string>?> namespaceLabels)
{
    /// <summary>The rule that lets an open connection pass, whatever the policies say now.</summary>
    public const string TrustOpen = "ct state established,related accept";

    /// <summary>The rule that replaces <see cref="TrustOpen"/> if <see cref="JudgesOpenConnections"/>, as nft lists it.</summary>
    public const string TrustReplies = "ct direction reply accept";

    /// <summary>Conntrack takes the first sender for the client if it has missed the handshake, so such a connection is reset.</summary>
    public const string JudgeOpen = $"ct state new tcp flags & syn == 0 jump midstream\nct state related accept\n{TrustReplies}";

    private const string Forward = "chain forward { type filter hook forward priority filter; policy accept;\n";
    private static readonly IReadOnlyDictionary<string, string> NoLabels = new Dictionary<string, string>();
    private readonly Dictionary<string, string> _sets = new(StringComparer.Ordinal); // set name to its definition
    private readonly Dictionary<string, string> _chains = new(StringComparer.Ordinal); // chain name to its rules

    /// <summary>The bridge of this node's pods; empty if it is unknown.</summary>
    public string Bridge { get; init; } = "";

    /// <summary>True applies the rules to all packets of clients, whose connections may have begun without the rules.</summary>
    public bool JudgesOpenConnections { get; init; }

    public LocalPods Local { get; init; } = LocalPods.None;

    /// <summary>The CIDRs of this node's pods, if <see cref="Local"/> gets each new pod.</summary>
    public IReadOnlyList<IPNetwork> LocalRanges { get; init; } = [];

    /// <summary>Peers that only rules for incoming traffic can select: see <see cref="BuiltInPeers.Ingress"/>.</summary>
    public IReadOnlyList<KubeObject> Ingress { get; init; } = [];

    /// <summary>This node's DNS server, if egress policies apply to it; else empty.</summary>
    public IReadOnlyList<KubeObject> StrictDns { get; init; } = [];

    /// <summary>The policies that <see cref="Write"/> could not translate. They isolate their pods, and allow nothing.</summary>
    public List<(KubeObject Policy, string Reason)> Refused { get; } = [];

    private IpFamily Family => isV6 ? IpFamily.V6 : IpFamily.V4;

    private string Ip => isV6 ? "ip6" : "ip";

    /// <summary>Returns the nft script that replaces the whole table.</summary>
    public string Write(string table, IReadOnlyList<KubeObject> policies)
    {
        PolicyPod[] all = [.. Read(pods)];
        ILookup<KubeObject, PolicyChain> chains = Isolate(all, policies, out bool isAnySelected);
        Compile(all, chains);

        List<string> incoming = [], outgoing = [];
        HashSet<string> own = [];
        foreach (PolicyChain chain in chains.SelectMany(static c => c).Distinct())
        {
            string rules = string.Concat(chain.Rules), name = PolicyChain.NameOf("rules", rules);
            _chains[name] = rules;
            (chain.IsIncoming ? incoming : outgoing).AddRange(chain.Addresses.Select(address => $"{address} : jump {name}"));
            own.UnionWith(chain.Addresses.Select(static address => $"{address} . {address}"));
        }

        StringBuilder text = new($"add table {Ip} {table}\ndelete table {Ip} {table}\n");
        string newcomers = HoldNewcomers(all, policies);
        if (incoming.Count + outgoing.Count == 0)
        {
            // The pods of an IPv4 cluster have link-local IPv6 addresses too.
            string rules = newcomers + (isV6 && isAnySelected && Bridge.Length > 0 ? OnLink() : "");
            return text.Append(rules.Length > 0 ? $"table {Ip} {table} {{\n{Forward}{rules}}}\n}}\n" : "").ToString();
        }

        string type = isV6 ? "ipv6_addr" : "ipv4_addr";
        text.Append($"table {Ip} {table} {{\n");
        foreach ((string name, string definition) in _sets)
        {
            text.Append($"set {name} {{ {definition} }}\n");
        }

        foreach ((string name, string rules) in _chains)
        {
            text.Append($"chain {name} {{\n{rules}drop\n}}\n");
        }

        text.Append($"set own {{ type {type} . {type}; elements = {{ {string.Join(", ", own)} }} }}\n");
        text.Append($"chain midstream {{\n{Ip} saddr . {Ip} saddr @own reject with tcp reset\n")
            .Append($"{Ip} daddr . {Ip} daddr @own reject with tcp reset\n}}\n");
        Map(text, "incoming", type, incoming);
        Map(text, "outgoing", type, outgoing);
        foreach (string server in Read(StrictDns).SelectMany(static p => p.Addresses))
        {
            text.Append("chain input { type filter hook input priority filter; policy accept;\n")
                .Append($"{Ip} daddr {server} meta l4proto {{ tcp, udp }} th dport 53 {Ip} saddr vmap @outgoing\n}}\n");
        }

        // Accept replies and hairpin traffic (a pod reaching itself through a service). Only the forward hook is filtered, so the kubelet's
        // probes always arrive.
        string open = JudgesOpenConnections ? JudgeOpen : TrustOpen;
        return text.Append($"{Forward}{newcomers}{open}\n")
            .Append($"{(isV6 ? OnLink() : "")}{Ip} saddr . {Ip} daddr @own accept\n")
            .Append($"{Ip} saddr vmap @outgoing\n{Ip} daddr vmap @incoming\n}}\n}}\n").ToString();
    }

    /// <summary>Returns the rules that drop a new pod's packets until the table has its address. They also drop its replies.</summary>
    private string HoldNewcomers(PolicyPod[] all, IReadOnlyList<KubeObject> policies)
    {
        StringBuilder rules = new();
        HashSet<string> restricted = [.. policies.Select(static policy => policy.Namespace)];
        foreach (IPNetwork range in LocalRanges.Where(range => IpFamily.Of(range) == Family && policies.Count > 0 && Bridge.Length > 0))
        {
            string[] known = [.. all.SelectMany(static pod => pod.Addresses).Union(Local.Unrestricted(restricted))
                .Where(address => range.Contains(IPAddress.Parse(address))).Order(StringComparer.Ordinal)];
            string unknown = known.Length > 0 ? $" {Ip} saddr != {{ {string.Join(", ", known)} }}" : "";
            rules.Append($"iifname \"{Bridge}\" {Ip} saddr {NftAddress.OfRange($"{range}")}{unknown} drop\n");
        }

        return rules.ToString();
    }

    // Unlike ARP, neighbour discovery between the pods of a bridge passes the forward hook. Link-local addresses are in no pod's status,
    // so they would bypass the policies.
    private string OnLink() => "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } ip6 hoplimit 255 accept\n"
        + (Bridge.Length == 0 ? "" : $"iifname \"{Bridge}\" ip6 saddr fe80::/10 drop\niifname \"{Bridge}\" ip6 daddr fe80::/10 drop\n");

    private static void Map(StringBuilder text, string name, string type, List<string> elements) =>
        text.Append($"map {name} {{ type {type} : verdict; "
            + $"{(elements.Count > 0 ? $"elements = {{ {string.Join(", ", elements)} }} " : "")}}}\n");

    private IEnumerable<PolicyPod> Read(IEnumerable<KubeObject> objects) => objects.Select(pod => new PolicyPod(pod, Family, Local));

    /// <summary>Gives each selected pod an empty chain for each restricted direction. Returns the chains of each policy.</summary>
    private static ILookup<KubeObject, PolicyChain> Isolate(PolicyPod[] all, IReadOnlyList<KubeObject> policies, out bool isAnySelected)
    {
        ILookup<string, Target> targets = policies.Select(static (p, i) => new Target(p, i)).ToLookup(static t => t.Policy.Namespace);
        Dictionary<string, PolicyChain> chains = new(StringComparer.Ordinal);
        List<(KubeObject Policy, PolicyChain Chain)> uses = [];
        HashSet<string> taken = [];
        isAnySelected = false;

        // A stale status can repeat a newer pod's address, and a duplicate key in a map would abort the transaction.
        foreach (PolicyPod pod in all.Where(p => targets.Contains(p.Object.Namespace)).OrderBy(static p => p.Object.IsDeleting)
            .ThenByDescending(static p => p.Object.Metadata.Text("creationTimestamp"), StringComparer.Ordinal))
        {
            Target[] selecting = [.. targets[pod.Object.Namespace].Where(t => t.Selector.Matches(pod.Object.Labels))];
            isAnySelected |= selecting.Length > 0;
            if (selecting.Length > 0 && Array.FindAll(pod.Addresses, taken.Add) is { Length: > 0 } addresses)
            {
                ChainOf(pod, isIncoming: true, Array.FindAll(selecting, static t => t.RestrictsIngress)).Addresses.AddRange(addresses);
                ChainOf(pod, isIncoming: false, Array.FindAll(selecting, static t => t.RestrictsEgress)).Addresses.AddRange(addresses);
            }
        }

        return uses.ToLookup(static u => u.Policy, static u => u.Chain);

        // The chain of an unrestricted direction belongs to no policy, and so is never written.
        PolicyChain ChainOf(PolicyPod pod, bool isIncoming, Target[] restricting)
        {
            IEnumerable<string> ports = isIncoming ? pod.NamedPorts.Select(static p => $"{p.Key}={string.Join('+', p)}") : [];
            string key = $"{isIncoming} {string.Join(',', restricting.Select(static t => t.Index))} {string.Join(',', ports)}";
            if (!chains.TryGetValue(key, out PolicyChain? chain))
            {
                chains[key] = chain = new PolicyChain(isIncoming, pod.NamedPorts);
                uses.AddRange(restricting.Select(t => (t.Policy, chain)));
            }

            return chain;
        }
    }

    private void Compile(PolicyPod[] all, ILookup<KubeObject, PolicyChain> chains)
    {
        IReadOnlyDictionary<string, string> Labels(string space) => namespaceLabels(space) ?? NoLabels;
        PolicyPods sources = new([.. all, .. Read(Ingress)], Labels), destinations = new([.. all, .. Read(StrictDns)], Labels);
        foreach (IGrouping<KubeObject, PolicyChain> policy in chains)
        {
            try
            {
                PolicyCompiler compiler = new(policy.Key, Family, [.. policy]);
                foreach ((string name, string definition) in compiler.Compile(sources, destinations))
                {
                    _sets[name] = definition;
                }
            }
            catch (Exception e) when (e is not OutOfMemoryException)
            {
                Refused.Add((policy.Key, e.Message));
            }
        }
    }

    /// <summary>The pods and directions that a policy restricts.</summary>
    private sealed record Target(KubeObject Policy, int Index)
    {
        public LabelSelector Selector { get; } = PolicyMatch.Selector(Policy.Spec.Get("podSelector"));

        public bool RestrictsIngress { get; } = PolicyMatch.Restricts(Policy, "Ingress");

        public bool RestrictsEgress { get; } = PolicyMatch.Restricts(Policy, "Egress");
    }
}

using System.Net;
using System.Net.Sockets;
using System.Text;

namespace Kapell.Network.Proxy;

/// <summary>Generates the nft script for one transaction. After a transaction that failed, the next must be a full sync.</summary>
internal sealed class NftScript(ProxyOptions options)
{
    /// <summary>The address families that get rules. Elements of other families are skipped.</summary>
    public IReadOnlyList<IpFamily> Families { get; set; } = AllFamilies;

    /// <summary>A chain with the features that the rules need from the kernel.</summary>
    public const string Probe = "type nat hook prerouting priority -100; fib daddr type local accept;";

    private const string NoTable = "add table {0} {1}\ndelete table {0} {1}\n";
    private readonly Dictionary<(IpFamily, Lookup), PickChains> _picks = [];
    private readonly uint _mark = 1u << options.MarkBit;
    private readonly string _markRule = $"meta mark set meta mark or 0x{1u << options.MarkBit:x}";

    /// <summary>Returns the script for a full sync, which replaces the tables that an earlier proxy of this cluster left.</summary>
    public string Everything(RuleTable table)
    {
        _picks.Clear();
        StringBuilder text = new();
        foreach (IpFamily family in Families)
        {
            text.AppendFormat(null, NoTable, family.Table, options.Table);
            WriteFixedRules(text, family);
        }

        RuleChanges all = new();
        foreach (OwnChain chain in table.Chains)
        {
            all.Put(chain);
        }

        foreach (Element element in table.Elements)
        {
            all.Set(element.Key, null, element.Value);
        }

        return text.Append(Changes(all)).ToString();
    }

    /// <summary>Returns the script that deletes all of the proxy's tables.</summary>
    public static string Nothing(ProxyOptions options) =>
        string.Concat(AllFamilies.SelectMany(
            f => new[] { options.Table, options.Table + ProxyFlags.PolicySuffix }.Select(t => string.Format(null, NoTable, f.Table, t))));

    public string Changes(RuleChanges changes)
    {
        StringBuilder text = new();
        Element[] added = [.. changes.Added.Where(e => Families.Contains(e.Key.Family))];
        ElementKey[] deleted = [.. changes.Deleted.Where(k => Families.Contains(k.Family))];
        WritePickChains(text, deleted, added);
        foreach (OwnChain chain in changes.PutChains.Where(Has))
        {
            string table = $"{chain.Family.Table} {options.Table}";
            foreach (string set in chain.Sets)
            {
                int name = set.IndexOf(' ', StringComparison.Ordinal) + 1;
                text.Append("add set ").Append(table).Append(' ').Append(set, name, set.Length - name).Append('\n');
            }

            text.Append($"add chain {table} {chain.Name}\nflush chain {table} {chain.Name}\n");
        }

        // Add the rules after all chains exist: a rule may jump to a chain that is later in the list.
        foreach (OwnChain chain in changes.PutChains.Where(Has))
        {
            foreach (string rule in chain.Rules)
            {
                string marking = rule.Replace(NftNames.MarkRule, _markRule, StringComparison.Ordinal);
                text.Append($"add rule {chain.Family.Table} {options.Table} {chain.Name} {marking}\n");
            }
        }

        WriteElements(text, "delete", deleted.Select(k => new Element(k, "")));
        WriteElements(text, "add", added);
        foreach (OwnChain chain in changes.RemovedChains.Where(Has))
        {
            text.Append($"flush chain {chain.Family.Table} {options.Table} {chain.Name}\n");
        }

        foreach (OwnChain chain in changes.RemovedChains.Where(Has))
        {
            text.Append($"delete chain {chain.Family.Table} {options.Table} {chain.Name}\n");
        }

        foreach (OwnChain chain in changes.RemovedChains.Where(Has))
        {
            foreach (string set in chain.Sets)
            {
                text.Append($"delete set {chain.Family.Table} {options.Table} {set.Split(' ')[1]}\n");
            }
        }

        return text.ToString();
    }

    private static IReadOnlyList<IpFamily> AllFamilies => Socket.OSSupportsIPv6 ? [IpFamily.V4, IpFamily.V6] : [IpFamily.V4];

    private bool Has(OwnChain chain) => Families.Contains(chain.Family);

    private void WriteElements(StringBuilder text, string verb, IEnumerable<Element> elements)
    {
        foreach (IGrouping<(IpFamily Family, string Map), Element> map in elements.GroupBy(e => (e.Key.Family, e.Key.Map)))
        {
            text.Append($"{verb} element {map.Key.Family.Table} {options.Table} {map.Key.Map} {{ ");
            text.AppendJoin(", ", map.Select(e => e.Value.Length > 0 ? $"{e.Key.Key} : {e.Value}" : e.Key.Key)).Append(" }\n");
        }
    }

    private void WritePickChains(StringBuilder text, ElementKey[] deleted, Element[] added)
    {
        foreach (IpFamily family in Families)
        {
            foreach (Lookup lookup in Lookup.All)
            {
                if (!_picks.TryGetValue((family, lookup), out PickChains? chains))
                {
                    chains = new PickChains(lookup, family, $"{family.Table} {options.Table}", _markRule);
                    _picks.Add((family, lookup), chains);
                }

                bool IsOfLookup(ElementKey key) => key.Family == family && key.Map == lookup.Name;
                chains.Write(text, deleted.Where(IsOfLookup).Select(static key => key.Key), added.Where(e => IsOfLookup(e.Key)));
            }
        }
    }

    private void WriteFixedRules(StringBuilder text, IpFamily family)
    {
        string ip = family.Table;
        string ranges = Ranges(options.ServiceRanges, family);
        string cluster = Ranges(options.ClusterRanges, family);
        string nodePortAddresses = Ranges(options.NodePortAddresses, family);
        string onNode = nodePortAddresses.Length > 0 ? $"{ip} daddr {nodePortAddresses}" : "fib daddr type local";
        onNode += family == IpFamily.V4 && !options.NodePortsOnLoopback ? " ip daddr != 127.0.0.0/8" : "";
        string address = Lookup.Ips.KeyOf(family);
        string port = Lookup.Ports.KeyOf(family);
        string foreign = options.PodInterfacePrefix.Length > 0 && options.PodInterface.Length > 0
            ? $"iifname \"{options.PodInterfacePrefix}*\" iifname != \"{options.PodInterface}\" return" : "";
        text.Append($"table {ip} {options.Table} {{\n");
        foreach (Lookup lookup in Lookup.All)
        {
            text.Append($"map {lookup.Name} {{ type {lookup.KeyType(family)} : verdict; }}\n");
        }

        // TCP is refused with a reset. The kernel's redirect for a pod on the bridge uses up the rate limit of an ICMP error.
        text.Append($$"""
            map {{NftNames.ClosedIps}} { type {{Lookup.Ips.KeyType(family)}} : verdict; }
            map {{NftNames.ClosedPorts}} { type {{Lookup.Ports.KeyType(family)}} : verdict; }
            map {{NftNames.GuardedIps}} { type {{Lookup.Ips.KeyType(family)}} : verdict; }
            set {{NftNames.Hairpin}} { type {{family.AddressType}} . {{family.AddressType}}; }
            chain refuse { meta l4proto tcp reject with tcp reset; reject; }
            chain from_cluster {
              {{address}} vmap @{{Lookup.NearIps.Name}}
              {{onNode}} {{port}} vmap @{{Lookup.NearPorts.Name}}
            }
            chain services {
              {{address}} vmap @{{Lookup.Ips.Name}}
              {{onNode}} {{port}} vmap @{{Lookup.Ports.Name}}
            }
            chain prerouting {
              type nat hook prerouting priority -100; policy accept;
              {{foreign}}
              {{(cluster.Length > 0 ? $"{ip} saddr {cluster} jump from_cluster" : "")}}
              jump services
            }
            chain output {
              type nat hook output priority -100; policy accept;
              {{_markRule}} jump from_cluster
              meta mark set meta mark and 0x{{~_mark:x}}
              jump services
            }
            chain postrouting {
              type nat hook postrouting priority 100; policy accept;
              meta mark and 0x{{_mark:x}} != 0 meta mark set meta mark and 0x{{~_mark:x}} masquerade fully-random
              {{ip}} saddr . {{ip}} daddr @{{NftNames.Hairpin}} masquerade
              {{(family == IpFamily.V4 ? "ct status dnat ip saddr 127.0.0.0/8 masquerade" : "")}}
            }
            chain loopback {
              type filter hook prerouting priority -350; policy accept;
              {{(family == IpFamily.V4 && options.PodInterface.Length > 0 ? $"iifname \"{options.PodInterface}\" ip daddr 127.0.0.0/8 drop" : "")}}
            }
            chain guard {
              type filter hook prerouting priority -105; policy accept;
              ct state new {{address}} vmap @{{NftNames.GuardedIps}}
            }
            chain guard_output {
              type filter hook output priority -105; policy accept;
              ct state new {{address}} vmap @{{NftNames.GuardedIps}}
            }
            chain closed {
              {{address}} vmap @{{NftNames.ClosedIps}}
              {{onNode}} {{port}} vmap @{{NftNames.ClosedPorts}}
              {{(ranges.Length > 0 ? $"{ip} daddr {ranges} goto refuse" : "")}}
            }
            chain closed_input { type filter hook input priority -5; policy accept; {{foreign}}; ct state new jump closed; }
            chain closed_forward { type filter hook forward priority -5; policy accept; {{foreign}}; ct state new jump closed; }
            chain closed_output { type filter hook output priority -5; policy accept; ct state new jump closed; }
            }

            """.Replace("; ;", ";", StringComparison.Ordinal));
    }

    private static string Ranges(IReadOnlyList<IPNetwork> ranges, IpFamily family)
    {
        string[] own = [.. ranges.Select(r => r.ToString()).Where(r => IpFamily.Of(r) == family)];
        return own.Length == 0 ? "" : $"{{ {string.Join(", ", own)} }}";
    }
}

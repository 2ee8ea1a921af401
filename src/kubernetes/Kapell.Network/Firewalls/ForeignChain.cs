using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Network.Proxy;

namespace Kapell.Network.Firewalls;

/// <summary>A base chain on the forward or input hook that belongs to another program.</summary>
/// <param name="Hook">The netfilter hook: forward or input.</param>
/// <param name="Drops">True if the chain's policy is drop.</param>
internal sealed partial record ForeignChain(string Family, string Table, string Name, string Hook, bool Drops)
{
    private const string OwnTables = "kapell";

    public bool IsOfFirewalld => Table == "firewalld";

    /// <summary>True for the FORWARD and INPUT chains of iptables, which Docker, ufw and users write to.</summary>
    public bool IsOfIptables => Family is "ip" or "ip6" && Table == "filter" && Name is "FORWARD" or "INPUT";

    /// <summary>Parses the output of <c>nft --json list chains</c>, and returns the chains that see a family's packets.</summary>
    public static IReadOnlyList<ForeignChain> Read(string json, IpFamily family)
    {
        using JsonDocument document = JsonDocument.Parse(json);
        return
        [
            .. document.RootElement.Items("nftables").Select(static n => n.Get("chain"))
                .Where(c => c.Text("hook") is "forward" or "input" && (c.Text("family") == family.Table || c.Text("family") == "inet")
                    && !c.Text("table").StartsWith(OwnTables, StringComparison.Ordinal))
                .Select(static c => new ForeignChain(c.Text("family"), c.Text("table"), c.Text("name"), c.Text("hook"),
                    c.Text("policy") == "drop")),
        ];
    }

    /// <summary>Parses the output of <c>iptables -S</c>, which also covers iptables-legacy.</summary>
    public static IEnumerable<ForeignChain> ReadFilter(string filter, IpFamily family) => ((string[])["FORWARD", "INPUT"])
        .Where(name => filter.Contains($"-P {name} ", StringComparison.Ordinal))
        .Select(name => new ForeignChain(family.Table, "filter", name, name.ToLowerInvariant(),
            filter.Contains($"-P {name} DROP", StringComparison.Ordinal)));

    /// <param name="rules">Each rule without the chain's name.</param>
    /// <param name="pods">The devices that carry pod traffic.</param>
    /// <returns>
    /// A message that says what the chain blocks and how to fix it. Null if pod traffic passes, or if a rule mentions the pods, which shows
    /// that the chain's owner has considered them.
    /// </returns>
    public ProblemException? FaultFor(IReadOnlyList<string> rules, PodDevices pods)
    {
        if (!(Drops || (rules.Count > 0 && Refusal().IsMatch(rules[^1])))
            || rules.Any(r => pods.Names.Any(name => r.Contains(name, StringComparison.Ordinal))))
        {
            return null;
        }

        string insert = IsOfIptables ? $"{pods.Family.Iptables} -I {Name}" : $"nft insert rule {Family} {Table} {Name}";
        // Packets from and to pods of other nodes go through the tunnel.
        string ends = $"{{ {pods.Bridge}, {pods.Tunnel} }}";
        string from = IsOfIptables ? $"{insert} -i {pods.Bridge} -j ACCEPT; {insert} -i {pods.Tunnel} -j ACCEPT"
            : $"{insert} iifname {ends} accept";
        const string Answers = "-m conntrack --ctstate RELATED,ESTABLISHED,DNAT -j ACCEPT";
        string port = IsOfIptables ? $"-p udp --dport {pods.VxlanPort} -j ACCEPT" : $"udp dport {pods.VxlanPort} accept";
        string back = Hook == "input" ? $"; {insert} {port}"
            : IsOfIptables ? $"; {insert} -o {pods.Bridge} {Answers}; {insert} -o {pods.Tunnel} {Answers}"
            : $"; {insert} oifname {ends} ct state established,related accept; {insert} oifname {ends} ct status dnat accept";
        string what = Hook == "input" ? "pods may reach neither names nor the API server"
            : "pods may reach neither each other nor services";
        return new ProblemException($"{what}: chain {Name} of table {Family} {Table} refuses what no rule accepts", from + back);
    }

    /// <summary>Matches an unconditional drop or reject rule in nft or iptables syntax.</summary>
    [GeneratedRegex("^(-j )?(drop|reject)", RegexOptions.IgnoreCase)]
    private static partial Regex Refusal();
}

using Kapell.Network.Proxy;

namespace Kapell.Network.Firewalls;

/// <summary>One of Kapell's rules in another firewall's chain, in the form that <c>iptables -S</c> prints after the chain name.</summary>
internal sealed record FirewallRule(string Chain, string Rule)
{
    private const string Forward = "forward", Input = "input";

    /// <summary>
    /// The chains that Docker and ufw provide for user rules. Docker never flushes its chain; <c>ufw reload</c> flushes ufw's.
    /// </summary>
    private static readonly (string Chain,
        string Hook)[] Chains = [("DOCKER-USER", Forward), ("ufw-before-forward", Forward), ("ufw-before-input", Input),
            ("ufw6-before-forward", Forward), ("ufw6-before-input", Input)];

    /// <summary>Returns the rules that Kapell needs in those Docker and ufw chains that exist in the filter table.</summary>
    /// <param name="listed">The output of <c>iptables -S</c>.</param>
    /// <param name="pods">The devices that carry pod traffic.</param>
    public static IReadOnlyList<FirewallRule> Wanted(string listed, PodDevices pods)
    {
        string[] lines = listed.Split('\n');
        // Remote hosts can reach pods only through services and node ports (DNAT), so the firewall still protects the pods. RouteRules
        // drops VXLAN packets from hosts that are not nodes.
        string[] forward = [.. Ends(pods).SelectMany(d => new[] { $"-i {d}", $"-o {d} -m conntrack --ctstate RELATED,ESTABLISHED,DNAT" })];
        string[] input = [.. Ends(pods).Select(static d => $"-i {d}"), $"-p udp -m udp --dport {pods.VxlanPort}"];
        return
        [
            .. Chains.Where(c => lines.Contains("-N " + c.Chain)).SelectMany(c => (c.Hook == Forward ? forward : input)
                .Select(match => new FirewallRule(c.Chain, $"{match} -m comment --comment {Mark(pods)} -j ACCEPT"))),
        ];
    }

    /// <summary>Returns this cluster's rules in the output of <c>iptables -S</c>.</summary>
    public static IReadOnlyList<FirewallRule> Ours(string listed, PodDevices pods) =>
    [
        .. listed.Split('\n').Where(
            l => l.StartsWith("-A ", StringComparison.Ordinal) && l.Contains($"--comment {Mark(pods)} ", StringComparison.Ordinal))
            .Select(static l => l.Split(' ', 3)).Select(static w => new FirewallRule(w[1], w[2])),
    ];

    /// <summary>Compares two rules ignoring word order, which differs between iptables versions.</summary>
    public bool IsSame(FirewallRule other) =>
        Chain == other.Chain && Rule.Split(' ').Order(StringComparer.Ordinal)
            .SequenceEqual(other.Rule.Split(' ').Order(StringComparer.Ordinal));

    public Task InsertAsync(IpFamily family, CancellationToken cancellation) => RunAsync(family, "-I", cancellation);

    public Task DeleteAsync(IpFamily family, CancellationToken cancellation) => RunAsync(family, "-D", cancellation);

    private static string[] Ends(PodDevices pods) => [pods.Bridge, pods.Tunnel];

    /// <summary>The iptables comment that identifies one cluster's rules.</summary>
    private static string Mark(PodDevices pods) => "kapell-" + pods.Bridge;

    private async Task RunAsync(IpFamily family, string action, CancellationToken cancellation)
    {
        (int code, _, string errors) = await MachineProgram.RunAsync(family.Iptables, ["-w", action, Chain, .. Rule.Split(' ')], "",
            cancellation);
        if (code != 0)
        {
            throw new RulesetException($"{family.Iptables} {action} {Chain} {Rule}: {errors.Trim()}");
        }
    }
}

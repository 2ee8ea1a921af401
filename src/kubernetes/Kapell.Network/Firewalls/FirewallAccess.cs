using Kapell.Base;
using Kapell.Network.Proxy;

namespace Kapell.Network.Firewalls;

/// <summary>
/// Lets pod traffic through the host's other firewalls. A packet must be accepted by every table on its hook, so an accept rule in Kapell's
/// own table is not enough: the rules go into the chains and zones that Docker, ufw and firewalld provide for other programs. Chains of
/// unknown programs are reported, not changed.
/// </summary>
internal static class FirewallAccess
{
    /// <param name="pods">The devices that carry pod traffic.</param>
    /// <param name="mend">True adds the missing rules; false only reports them.</param>
    /// <param name="cancellation">Cancels the operation.</param>
    /// <returns>Whether rules were added, and a message with a remedy for each chain or zone that still blocks pod traffic.</returns>
    public static async Task<(bool Written, IReadOnlyList<ProblemException> Faults)> OpenAsync(PodDevices pods, bool mend,
        CancellationToken cancellation)
    {
        (int code, string listed, string errors) = await MachineProgram.RunAsync("nft", ["--json", "list", "chains"], "", cancellation);
        if (code != 0)
        {
            throw new RulesetException($"the machine's firewalls cannot be read: {errors.Trim()}");
        }

        List<ProblemException> faults = [];
        bool written = false;
        IReadOnlyList<ForeignChain> chains = ForeignChain.Read(listed, pods.Family);
        string filter = chains.Any(static c => c.IsOfIptables) || HasOldTables(pods.Family)
            ? await ListFilterAsync(pods.Family, cancellation) : "";
        chains = [.. chains.Where(static c => !c.IsOfIptables), .. ForeignChain.ReadFilter(filter, pods.Family)];
        IReadOnlyList<FirewallRule> wanted = FirewallRule.Wanted(filter, pods), there = FirewallRule.Ours(filter, pods);
        string firewalld = chains.Any(static c => c.IsOfFirewalld)
            ? (await MachineProgram.RunAsync("nft", ["--terse", "list", "table", "inet", "firewalld"], "", cancellation)).Output : "";
        IReadOnlyList<string> untrusted = Firewalld.Missing(firewalld, pods);
        FirewallRule[] missing = [.. wanted.Where(w => !there.Any(w.IsSame))];
        if (mend)
        {
            foreach (FirewallRule old in there.Where(t => !wanted.Any(t.IsSame)))
            {
                await old.DeleteAsync(pods.Family, cancellation);
            }

            foreach (FirewallRule rule in missing)
            {
                await rule.InsertAsync(pods.Family, cancellation);
            }

            await Firewalld.TrustAsync(untrusted, cancellation);
            written = missing.Length + untrusted.Count > 0;
        }
        else
        {
            faults.AddRange(missing.Select(m => new ProblemException(
                $"a firewall of this machine blocks pod traffic: {m.Chain} lacks Kapell's rule",
                $"{pods.Family.Iptables} -I {m.Chain} {m.Rule}")));
            faults.AddRange(untrusted.Select(static m =>
                new ProblemException("firewalld blocks pod traffic", $"firewall-cmd {string.Join(' ', Firewalld.Command(m))}")));
        }

        foreach (ForeignChain chain in chains.Where(c => !c.IsOfFirewalld))
        {
            string[] rules = chain.IsOfIptables ? Rules(filter, chain.Name) : await ListAsync(chain, cancellation);
            if (!wanted.Any(w => rules.Contains("-j " + w.Chain)) && chain.FaultFor(rules, pods) is { } fault)
            {
                faults.Add(fault);
            }
        }

        return (written, faults);
    }

    /// <summary>Removes what <see cref="OpenAsync"/> wrote.</summary>
    public static async Task CloseAsync(PodDevices pods, CancellationToken cancellation)
    {
        (int code, string listed, _) = await MachineProgram.RunAsync("nft", ["--json", "list", "chains"], "", cancellation);
        IReadOnlyList<ForeignChain> chains = code == 0 ? ForeignChain.Read(listed, pods.Family) : [];
        if (chains.Any(static c => c.IsOfIptables) || HasOldTables(pods.Family))
        {
            foreach (FirewallRule rule in FirewallRule.Ours(await ListFilterAsync(pods.Family, cancellation), pods))
            {
                await rule.DeleteAsync(pods.Family, cancellation);
            }
        }

        if (chains.Any(static c => c.IsOfFirewalld))
        {
            await Firewalld.ForgetAsync(pods, cancellation);
        }
    }

    /// <summary>True if iptables-legacy has a filter table, which nft does not list.</summary>
    private static bool HasOldTables(IpFamily family)
    {
        string names = $"/proc/net/{family.Table}_tables_names";
        return File.Exists(names) && File.ReadAllText(names).Contains("filter", StringComparison.Ordinal);
    }

    private static string[] Rules(string filter, string chain) =>
        [.. filter.Split('\n').Where(l => l.StartsWith($"-A {chain} ", StringComparison.Ordinal)).Select(l => l[$"-A {chain} ".Length..])];

    private static async Task<string[]> ListAsync(ForeignChain chain, CancellationToken cancellation)
    {
        (_, string text, _) = await MachineProgram.RunAsync("nft", ["--stateless", "list", "chain", chain.Family, chain.Table, chain.Name],
            "", cancellation);
        return [.. text.Split('\n', StringSplitOptions.TrimEntries)
            .Where(static l => l.Length > 0 && l != "}" && !l.StartsWith("table ", StringComparison.Ordinal)
            && !l.StartsWith("chain ", StringComparison.Ordinal) && !l.StartsWith("type ", StringComparison.Ordinal))];
    }

    private static async Task<string> ListFilterAsync(IpFamily family, CancellationToken cancellation)
    {
        (int code, string output, string errors) = await MachineProgram.RunAsync(family.Iptables, ["-w", "-S"], "", cancellation);
        return code == 0 ? output : throw new RulesetException($"{family.Iptables} -S: {errors.Trim()}");
    }
}

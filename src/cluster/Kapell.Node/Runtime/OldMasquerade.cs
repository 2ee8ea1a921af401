using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>
/// Removes the per-pod masquerade rules that the CNI bridge plugin made in earlier releases, which also applied to traffic between nodes.
/// Now that the component routes masquerades, those rules would outlive their pods and affect the next pod with the address.
/// </summary>
internal static class OldMasquerade
{
    public static async Task RemoveAsync(ClusterLayout layout, CancellationToken stopping)
    {
        ProcessResult rules = await HostProcess.RunAsync("iptables", ["-w", "-t", "nat", "-S", "POSTROUTING"], stopping);
        foreach (string chain in Chains(rules.Output, layout.Id))
        {
            // Flushing the chain is enough: a jump to an empty chain has no effect.
            await HostProcess.RunAsync("iptables", ["-w", "-t", "nat", "-F", chain], stopping);
        }
    }

    /// <summary>The chains that the plugin made for pods of this cluster.</summary>
    internal static IEnumerable<string> Chains(string rules, string cluster) => rules.Split('\n')
        .Where(r => r.Contains($"kapell-{cluster}\\\"", StringComparison.Ordinal))
        .Select(static r => r.Split(" -j ")[^1].Trim()).Where(static c => c.StartsWith("CNI-", StringComparison.Ordinal));
}

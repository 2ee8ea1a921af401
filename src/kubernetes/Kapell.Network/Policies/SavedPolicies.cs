using System.Text;
using Kapell.Network.Proxy;
using Kapell.Storage;

namespace Kapell.Network.Policies;

/// <summary>
/// The last script of the policy table. After a reboot or a firewall's reload, it protects the pods until the controller has listed
/// them, which needs an API server. It also holds new pods.
/// </summary>
internal sealed class SavedPolicies(string file, string table)
{
    private static readonly string[] Families = ["ip", "ip6"];

    /// <param name="script">Null if there is no table.</param>
    public void Save(string? script)
    {
        if (script is not null)
        {
            UnsyncedFile.Replace(file, Encoding.UTF8.GetBytes(script));
        }
        else if (File.Exists(file))
        {
            File.Delete(file);
        }
    }

    /// <summary>The tables that the script creates, with their address families.</summary>
    public (string Family, string Table)[] Tables()
    {
        string script = Read();
        return [.. Families.Where(f => script.Contains($"table {f} {table} {{", StringComparison.Ordinal)).Select(f => (f, table))];
    }

    /// <summary>Applies the script, unless the kernel has the table.</summary>
    /// <param name="hasPods">True if pods may have opened connections without the rules. The rules then apply to those too.</param>
    /// <exception cref="RulesetException">nft has failed.</exception>
    public async Task RestoreAsync(IRuleset ruleset, bool hasPods, CancellationToken cancellation)
    {
        foreach ((string family, _) in Tables())
        {
            if ((await ruleset.ReadAsync(family, table, cancellation)).Length == 0)
            {
                await ApplyLatestAsync(ruleset, hasPods, cancellation);
                return;
            }
        }
    }

    /// <summary>A controller that has started meanwhile saves its script first. An outdated one would hold new pods for good.</summary>
    private async Task ApplyLatestAsync(IRuleset ruleset, bool hasPods, CancellationToken cancellation)
    {
        (string unwanted, string wanted) = hasPods
            ? (PolicyRules.TrustOpen, PolicyRules.JudgeOpen)
            : (PolicyRules.JudgeOpen, PolicyRules.TrustOpen);
        string applied = "";
        for (string latest = Read(); latest != applied; (applied, latest) = (latest, Read()))
        {
            // Each script begins the part of a family by deleting its table.
            IEnumerable<string> deletions = applied.Split('\n').Where(static line => line.Split(' ') is ["add" or "delete", "table", _, _]);
            string script = latest.Length > 0 ? latest : string.Join('\n', deletions) + "\n";
            await ruleset.ApplyAsync(script.Replace(unwanted, wanted, StringComparison.Ordinal), cancellation);
        }
    }

    private string Read() => string.Concat(OptionalFile.ReadLines(file).Select(static line => line + "\n"));
}

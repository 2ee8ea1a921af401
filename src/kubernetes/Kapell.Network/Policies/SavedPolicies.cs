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

    /// <summary>Applies the script, unless the kernel has the table.</summary>
    /// <exception cref="RulesetException">nft has failed.</exception>
    public async Task RestoreAsync(IRuleset ruleset, CancellationToken cancellation)
    {
        string script = Read();
        foreach (string family in ((string[])["ip", "ip6"]).Where(f => script.Contains($"table {f} {table} {{", StringComparison.Ordinal)))
        {
            if ((await ruleset.ReadAsync(family, table, cancellation)).Length == 0)
            {
                await ApplyLatestAsync(script, ruleset, cancellation);
                return;
            }
        }
    }

    /// <summary>A controller that has started meanwhile saves its script first. An outdated one would hold new pods for good.</summary>
    private async Task ApplyLatestAsync(string script, IRuleset ruleset, CancellationToken cancellation)
    {
        await ruleset.ApplyAsync(script, cancellation);
        for (string latest = Read(); latest != script; (script, latest) = (latest, Read()))
        {
            // Each script begins the part of a family by deleting its table.
            IEnumerable<string> deletions = script.Split('\n').Where(static line => line.Split(' ') is ["add" or "delete", "table", _, _]);
            await ruleset.ApplyAsync(latest.Length > 0 ? latest : string.Join('\n', deletions) + "\n", cancellation);
        }
    }

    private string Read() => string.Concat(OptionalFile.ReadLines(file).Select(static line => line + "\n"));
}

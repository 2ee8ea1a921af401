using System.Globalization;
using Kapell.Storage;

namespace Kapell.Network.Proxy;

/// <summary>Writes the kernel settings that the proxy changes at startup: the conntrack sysctls and its own OOM score.</summary>
/// <param name="root">The folder that holds <c>proc</c> and <c>sys</c>.</param>
internal sealed class KernelSettings(string root)
{
    private const string HashSize = "sys/module/nf_conntrack/parameters/hashsize";

    /// <summary>Entries per bucket of the conntrack hash table, as in kube-proxy.</summary>
    private const int EntriesPerBucket = 4;

    /// <param name="values">
    /// Sysctl values by name under <c>net.netfilter</c>. Unchanged values are not written, because some are read-only in a network
    /// namespace.
    /// </param>
    /// <exception cref="RulesetException">A value cannot be set.</exception>
    public void SetConntrack(IReadOnlyDictionary<string, long> values)
    {
        foreach ((string name, long value) in values)
        {
            try
            {
                if (Read("proc/sys/net/netfilter/" + name) == value)
                {
                    continue;
                }

                Write("proc/sys/net/netfilter/" + name, value);
                if (name == ConntrackFlags.Max && Read(HashSize) < value / EntriesPerBucket)
                {
                    Write(HashSize, value / EntriesPerBucket);
                }
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException or FormatException)
            {
                throw new RulesetException($"net.netfilter.{name} cannot be set to {value}: {e.Message.TrimEnd('.')}. It takes the module "
                    + "nf_conntrack and root in the machine's own network namespace; else give 0 to its --conntrack flag");
            }
        }
    }

    /// <exception cref="IOException">The process may not lower its score.</exception>
    /// <exception cref="UnauthorizedAccessException">The process may not write <c>oom_score_adj</c>.</exception>
    public void SetOomScore(int adjustment) => Write("proc/self/oom_score_adj", adjustment);

    private long Read(string file) => long.Parse(File.ReadAllText(Path.Combine(root, file)), CultureInfo.InvariantCulture);

    private void Write(string file, long value) =>
        UnsyncedFile.WriteText(Path.Combine(root, file), value.ToString(CultureInfo.InvariantCulture));
}

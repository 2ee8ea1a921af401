using System.Text;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Servers;

/// <summary>A server's saved list of etcd members, which is available while none of them is reachable.</summary>
internal sealed class MemberFiles(ClusterLayout layout)
{
    /// <summary>The file in <c>conf</c> with the last known client URL and name of each member, one per line.</summary>
    public const string FileName = "store-members";

    private const string FormerName = "store-members-former";

    /// <summary>The file in <c>conf</c> of a joined server with the other members for <c>--initial-cluster</c>.</summary>
    public const string SeedName = "store-seed";

    /// <summary>
    /// The peers for <c>--initial-cluster</c> on a server that joined; null on the server that bootstrapped the cluster.
    /// </summary>
    public string? Seed => ReadOrNull(SeedName)?.Trim();

    /// <summary>The client addresses of all members, this one's included.</summary>
    public IReadOnlyList<string> Known => [.. KnownServers.Select(static s => s.Url)];

    /// <summary>The client URL and name of each member; a name may be empty.</summary>
    public IReadOnlyList<(string Url, string Name)> KnownServers => Read(FileName);

    private IReadOnlyList<(string Url, string Name)> Read(string name) =>
    [
        .. (ReadOrNull(name)?.Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries) ?? [])
            .Select(static l => l.Split(' ')).Select(static w => (w[0], w.ElementAtOrDefault(1) ?? "")),
    ];

    /// <summary>The members from before any recovery, which are checked for independent recoveries.</summary>
    public IReadOnlyList<(string Url, string Name)> FormerServers => Read(FormerName);

    /// <summary>Moves all members to the list of former ones, because a recovered cluster begins with a single member.</summary>
    public void ForgetOthers()
    {
        File.Delete(layout.ConfFile(SeedName));
        if (File.Exists(layout.ConfFile(FileName)))
        {
            IEnumerable<string> all = KnownServers.UnionBy(FormerServers, static s => s.Url).Select(static s => $"{s.Url} {s.Name}\n");
            PrivateFile.WritePublic(layout.ConfFile(FormerName), Encoding.ASCII.GetBytes(string.Concat(all)));
            File.Delete(layout.ConfFile(FileName));
        }
    }

    /// <summary>Forgets the former members, for a copy that is meant to run beside them.</summary>
    public void ForgetFormer() => File.Delete(layout.ConfFile(FormerName));

    /// <summary>The content of the member file; null if it does not exist.</summary>
    public string? Text => ReadOrNull(FileName);

    private string? ReadOrNull(string name) => File.Exists(layout.ConfFile(name)) ? File.ReadAllText(layout.ConfFile(name)) : null;
}

using System.Text;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Servers;

/// <summary>What a server keeps of the store's other members, for the time when none of them answers.</summary>
internal sealed class MemberFiles(ClusterLayout layout)
{
    /// <summary>In the folder <c>conf</c>: the client address and the name of each member as last seen, one member in each line.</summary>
    public const string FileName = "store-members";

    private const string FormerName = "store-members-former";

    /// <summary>In the folder <c>conf</c> of a server that joined: the value of <c>--initial-cluster</c> for its first start.</summary>
    public const string SeedName = "store-seed";

    /// <summary>How a server that joined begins; null where the cluster began.</summary>
    public string? Seed => ReadOrNull(SeedName)?.Trim();

    /// <summary>The client addresses of all members, this one's included.</summary>
    public IReadOnlyList<string> Known => [.. KnownServers.Select(static s => s.Url)];

    /// <summary>The same with the names of the servers; a name may be missing.</summary>
    public IReadOnlyList<(string Url, string Name)> KnownServers => Read(FileName);

    private IReadOnlyList<(string Url, string Name)> Read(string name) =>
    [
        .. (ReadOrNull(name)?.Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries) ?? [])
            .Select(static l => l.Split(' ')).Select(static w => (w[0], w.ElementAtOrDefault(1) ?? "")),
    ];

    /// <summary>The members before all recoveries: others of them may have been recovered too.</summary>
    public IReadOnlyList<(string Url, string Name)> FormerServers => Read(FormerName);

    /// <summary>A new member begins here, alone: a cluster that was recovered has no others yet.</summary>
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

    /// <summary>The file with all members; null without one.</summary>
    public string? Text => ReadOrNull(FileName);

    private string? ReadOrNull(string name) => File.Exists(layout.ConfFile(name)) ? File.ReadAllText(layout.ConfFile(name)) : null;
}

using System.Net;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Named;

/// <summary>The folder with one data folder for each named cluster. A cluster appears in it, and leaves it, by one rename.</summary>
internal sealed class ClusterCatalog(string folder)
{
    public const string Variable = "KAPELL_CLUSTERS";
    private const int NameMax = 32, FirstPort = 16000, PortBlocks = 400;

    /// <summary>The calling user's clusters.</summary>
    public static ClusterCatalog Own => new(Chosen ?? ClusterLayout.DefaultDataDir + "-clusters");

    /// <summary>The calling user's clusters, then root's.</summary>
    public static IEnumerable<ClusterCatalog> Visible =>
        new[] { Own, new(Chosen ?? ClusterLayout.ClusterDataDir + "-clusters") }.DistinctBy(static c => c.Folder);

    public string Folder { get; } = Path.GetFullPath(folder);

    /// <summary>The folders that have a cluster's record.</summary>
    public IEnumerable<ClusterLayout> Layouts => (Directory.Exists(Folder) ? Directory.GetDirectories(Folder) : [])
        .Where(static d => IsName(Path.GetFileName(d))).Order(StringComparer.Ordinal).Select(static d => new ClusterLayout(d))
        .Where(static l => File.Exists(l.NameFile));

    private static string? Chosen => Environment.GetEnvironmentVariable(Variable) is { Length: > 0 } chosen ? chosen : null;

    private static IEnumerable<string> Blocks =>
        Enumerable.Range(160, 80).Select(static n => $"10.{n}").Concat(Enumerable.Range(20, 12).Select(static n => $"172.{n}"));

    public static bool IsName(string text) => text.Length <= NameMax && Names.IsDns1123Label(text).Count == 0;

    /// <exception cref="FlagException">The name is invalid.</exception>
    public static NamedCluster? FindVisible(string name) => Visible.Select(c => c.Find(name)).FirstOrDefault(static c => c is not null);

    /// <exception cref="UpException">No cluster has this name.</exception>
    public static NamedCluster Get(string name) => FindVisible(name)
        ?? throw new UpException($"there is no cluster {name}", $"kapell list shows the clusters, and kapell up --name {name} creates one");

    /// <exception cref="FlagException">The name is invalid.</exception>
    public NamedCluster? Find(string name) => NamedCluster.In(new ClusterLayout(PathOf(name)));

    /// <summary>Makes the commands that start, save, reset or delete one cluster take turns.</summary>
    public Task<IDisposable> LockAsync(string name, TimeProvider time, TextWriter remarks, CancellationToken stopping)
    {
        string file = PathOf(name) + ".lock";
        Directory.CreateDirectory(Folder);
        return LockFile.TakeAsync(file, time, stopping,
            () => remarks.WriteLine($"waiting for another command that starts, saves, restores or deletes {name}"));
    }

    /// <summary>Creates a cluster's folder, with ports and addresses that no other cluster has, running or not.</summary>
    /// <param name="networks">The ranges that the machine already uses.</param>
    public async Task<NamedCluster> CreateAsync(string name, IReadOnlyList<IPNetwork> networks, TimeProvider time,
        CancellationToken stopping)
    {
        ClusterLayout draft = new(PathOf(name) + ".kapell-new");
        Directory.CreateDirectory(Folder);
        using IDisposable choosing = await LockFile.TakeAsync(Path.Combine(Folder, ".lock"), time, stopping);
        NamedCluster cluster = Choose(name, networks);
        Directory.CreateDirectory(draft.DataDir);
        cluster.WriteRecord(draft.NameFile);
        DurableFile.Rename(draft.DataDir, cluster.Layout.DataDir);
        return cluster;
    }

    /// <summary>Chooses the ports and addresses for <see cref="CreateAsync"/>, and reserves nothing.</summary>
    public NamedCluster Choose(string name, IReadOnlyList<IPNetwork> networks)
    {
        ClusterLayout layout = new(PathOf(name));
        if (Path.Exists(layout.DataDir))
        {
            throw new UpException($"{layout.DataDir} exists, and this command has not created it", "choose another name, or move it away");
        }

        NamedCluster[] others = [.. Visible.Append(this).SelectMany(static c => c.Layouts).Select(NamedCluster.In).OfType<NamedCluster>()];
        int port = Enumerable.Range(0, PortBlocks).Select(static n => FirstPort + (n * NamedCluster.PortCount))
            .Except(others.Select(static o => o.FirstPort))
            .FirstOrDefault(static first => Enumerable.Range(first, NamedCluster.PortCount).All(static p => MachineCheck.FreePort(p) == p));
        string? block = Blocks.Except(others.Select(static o => o.Block)).FirstOrDefault(b => !Overlaps(b, networks));
        if (port == 0 || block is null)
        {
            throw new UpException("this machine has no free ports or addresses for another cluster", "kapell list, and kapell delete");
        }

        return new NamedCluster(layout, port, block);
    }

    /// <summary>The folder that a cluster has during its deletion.</summary>
    public ClusterLayout RestOf(string name) => new(PathOf(name) + ".kapell-deleted");

    /// <summary>Deletes a cluster's folder, and what an interrupted deletion has left of it. Nothing of the cluster may run.</summary>
    public void Remove(string name)
    {
        string deleted = RestOf(name).DataDir;
        DeleteRest(name);
        if (Find(name) is { } cluster)
        {
            DurableFile.Rename(cluster.Layout.DataDir, deleted);
            DeleteRest(name);
        }
    }

    // A VPN takes all traffic with a few very wide routes, which say nothing about the addresses in use.
    private static bool Overlaps(string block, IReadOnlyList<IPNetwork> networks)
    {
        IPNetwork own = IPNetwork.Parse(block + ".0.0/16");
        return networks.Any(other => other.PrefixLength >= 8 && (other.Contains(own.BaseAddress) || own.Contains(other.BaseAddress)));
    }

    // The node's folder goes last: after an interruption, it shows that the next command needs the user namespace.
    private void DeleteRest(string name)
    {
        ClusterLayout rest = RestOf(name);
        if (rest.IsIsolated && new DirectoryInfo(rest.DataDir).LinkTarget is null)
        {
            Array.ForEach([.. Directory.GetFileSystemEntries(rest.DataDir).Except([rest.Machine])], FolderTree.Delete);
        }

        FolderTree.Delete(rest.DataDir);
    }

    private string PathOf(string name)
    {
        if (!IsName(name))
        {
            throw new FlagException($"\"{name}\" is not a cluster's name: use up to {NameMax} lower case letters, digits and inner dashes");
        }

        return Path.Combine(Folder, name);
    }
}

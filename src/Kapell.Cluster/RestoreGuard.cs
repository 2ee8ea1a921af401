using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Storage;

namespace Kapell.Cluster;

/// <summary>Refuses to restore a backup, or to start what was restored, while a server of the backup's cluster has newer data.</summary>
internal sealed class RestoreGuard(ClusterLayout layout, TimeProvider time)
{
    /// <summary>Asks the servers that a backup names, with a client certificate from the backup's CA.</summary>
    /// <exception cref="UpException">One of them answers.</exception>
    public async Task BeforeRestoreAsync(ClusterState backup, CancellationToken stopping)
    {
        ClusterLayout scratch = new(Path.Combine(layout.DataDir, "restore-probe"));
        try
        {
            backup.Write(scratch, new Dictionary<string, string>());
            new ClusterPki(scratch, time).EnsureStoreClient();
            await AskAsync(scratch, new MemberFiles(scratch).KnownServers, "", stopping);
        }
        finally
        {
            FolderTree.Delete(scratch.DataDir);
        }
    }

    /// <summary>Asks them again before the first start, because they may have come back since the restore.</summary>
    /// <exception cref="UpException">One of them answers.</exception>
    public Task BeforeFirstStartAsync(CancellationToken stopping) =>
        AskAsync(layout, new MemberFiles(layout).FormerServers, $"move {layout.Etcd} away; then ", stopping);

    /// <returns>Null if no server answers.</returns>
    /// <param name="first">A step that must come before the advised one.</param>
    public static UpException? RefusalOf(IReadOnlyList<(string Name, EtcdStatus? Status)> servers, string first)
    {
        const string Copy = "For a second cluster beside it, restore with --copy";
        string[] alive = [.. servers.Where(static s => s.Status is not null).Select(static s => s.Name)];
        return alive.Length == 0 ? null
            : servers.Any(static s => s.Status is { Leader: not 0 })
            ? new UpException($"the backup's cluster still runs, on {string.Join(", ", alive)}, and has newer data than the backup",
                $"{first}to bring this machine back as a server, run kapell invite --control-plane on {alive[0]}, and its command here. "
                    + $"For deleted objects: kapell restore --only NAMESPACE there. {Copy}")
            : new UpException($"the backup's cluster has no majority, but its store on {string.Join(", ", alive)} is newer than the backup",
                $"{first}start the other servers, or run kapell recover on {alive[0]}. {Copy}");
    }

    private async Task AskAsync(ClusterLayout keys, IReadOnlyList<(string Url, string Name)> servers, string first,
        CancellationToken stopping)
    {
        StoreMembers members = new(keys, 0, time);
        (string, EtcdStatus?)[] asked = await Task.WhenAll(servers.Select(
            async s => (s.Name.Length > 0 ? s.Name : s.Url, await EtcdStatus.ReadAsync(members.Options([s.Url]), time, stopping))));
        if (RefusalOf(asked, first) is { } refusal)
        {
            throw refusal;
        }
    }
}

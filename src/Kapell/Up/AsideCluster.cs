using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Servers;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>
/// A temporary cluster restored from a backup, for reading its objects: only etcd and the API server, on free loopback ports.
/// </summary>
internal sealed class AsideCluster : IAsyncDisposable
{
    private const string Name = "aside";
    private readonly ClusterLayout _layout;
    private readonly ClusterHost _host;

    private AsideCluster(ClusterLayout layout, ClusterHost host, KubeClient client) => (_layout, _host, Client) = (layout, host, client);

    public KubeClient Client { get; }

    /// <summary>The time and revision to which the cluster was restored.</summary>
    public required BackupFacts Facts { get; init; }

    /// <summary>Runs work that decrypts a backup into the <see cref="ScratchFolder"/>, which is deleted also after Ctrl-C.</summary>
    /// <param name="source">The backup, for error messages.</param>
    /// <param name="work">Gets the folder's path.</param>
    public static async Task UseScratchAsync(ClusterLayout layout, string source, Func<string, CancellationToken, Task> work)
    {
        bool isDone = false;
        await Foreground.RunAsync(async stopping =>
        {
            using ScratchFolder scratch = ScratchFolder.Take(layout);
            try
            {
                await work(scratch.Path, stopping);
                isDone = true;
            }
            catch (InvalidDataException e)
            {
                throw BackupSource.Unreadable(source, e);
            }
        });
        if (!isDone)
        {
            throw new UpException("interrupted", "run the same command again");
        }
    }

    /// <param name="folder">An empty folder, which is deleted at the end.</param>
    /// <param name="at">See <see cref="ClusterBackup.RestoreAsync"/>.</param>
    /// <param name="acceptDamage">See <see cref="ClusterBackup.AcceptDamage"/>.</param>
    /// <param name="inspect">Gets the path of the store's snapshot, with the log applied.</param>
    /// <param name="volumes">See <see cref="ClusterBackup.Volumes"/>.</param>
    /// <exception cref="InvalidDataException">The file is damaged, or the phrase is wrong.</exception>
    public static async Task<AsideCluster> OpenAsync(string folder, string backup, string phrase, DateTimeOffset? at, TimeProvider time,
        CancellationToken stopping, Action<string>? acceptDamage = null, Action<string>? inspect = null, VolumeRestore? volumes = null)
    {
        ClusterLayout layout = new(folder);
        MachineCheck.Prepare(layout);
        ClusterOptions options = ClusterOptions.OnLoopback(folder, Name) with { Durable = false }; // which needs no reserve on the disk
        ClusterBackup reader = new(layout, time) { AcceptDamage = acceptDamage, Volumes = volumes };
        BackupFacts facts = await reader.RestoreAsync(
            backup, phrase, at, new Dictionary<string, string> { ["node-name"] = Name },
            async (snapshot, changes) =>
            {
                BackupReplay.Run(snapshot, changes);
                inspect?.Invoke(snapshot);
                await StoreRestore.RunAsync(snapshot, layout.Etcd, Name, $"https://127.0.0.1:{options.EtcdPeerPort}");
            });
        (string services, _) = ServiceRange.Choose(layout, "", []);
        options = options with { ServiceCidr = services };
        ClusterHost host = new(options, new NoNodes(), time, TextWriter.Null);
        try
        {
            await host.StartAsync(stopping);
        }
        catch
        {
            await host.DisposeAsync();
            throw;
        }

        return new AsideCluster(layout, host, ClusterRequests.AsAdministrator(layout, options.SecurePort, time)) { Facts = facts };
    }

    public async ValueTask DisposeAsync()
    {
        Client.Dispose();
        await _host.DisposeAsync();
        FolderTree.Delete(_layout.DataDir);
    }
}

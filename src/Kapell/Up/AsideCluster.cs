using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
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

    /// <summary>The point in time to which the cluster was restored.</summary>
    public DateTimeOffset Time { get; private init; }

    /// <param name="folder">An empty folder, which is deleted at the end.</param>
    /// <param name="at">See <see cref="ClusterBackup.RestoreAsync"/>.</param>
    /// <exception cref="InvalidDataException">The file is damaged, or the phrase is wrong.</exception>
    public static async Task<AsideCluster> OpenAsync(string folder, string backup, string phrase, DateTimeOffset? at, TimeProvider time,
        CancellationToken stopping)
    {
        ClusterLayout layout = new(folder);
        MachineCheck.Prepare(layout);
        ClusterOptions options = ClusterOptions.OnLoopback(folder, Name);
        BackupFacts facts = await new ClusterBackup(layout, time).RestoreAsync(
            backup, phrase, at, new Dictionary<string, string> { ["node-name"] = Name },
            async (snapshot, changes) =>
            {
                await BackupReplay.RunAsync(snapshot, changes, time);
                await StoreRestore.RunAsync(snapshot, layout.Etcd, Name, $"https://127.0.0.1:{options.EtcdPeerPort}");
            });
        new MemberFiles(layout).ForgetOthers();
        (string services, _) = ServiceRange.Choose(layout, "", []);
        options = options with { ServiceCidr = services };
        ClusterHost host = new(options, new NoNodes(), time, TextWriter.Null);
        await host.StartAsync(stopping);
        return new AsideCluster(layout, host, ServerDuties.Connect(layout, options.SecurePort, time)) { Time = facts.Time };
    }

    public async ValueTask DisposeAsync()
    {
        Client.Dispose();
        await _host.DisposeAsync();
        FolderTree.Delete(_layout.DataDir);
    }

    internal sealed class NoNodes : IClusterNodes
    {
        public IReadOnlyList<LocalNode> Seats => [];

        public int MirrorPort => 0;

        public Task<string>? Later => null;

        public Task<string> ChoosePodNetworkAsync(string wanted, CancellationToken stopping) => Task.FromResult("10.244.0.0/16");

        public string Address(string podRange) => "127.0.0.1";

        public string? Gateway(string podRange) => null;

        public Task<string> StartAsync(string podRange, CancellationToken stopping) => Task.FromResult("none");

        public ValueTask DisposeAsync() => ValueTask.CompletedTask;
    }
}

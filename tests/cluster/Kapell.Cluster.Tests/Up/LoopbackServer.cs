using System.Text.Json.Nodes;
using Kapell.Cli.Up;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Settings;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>A store and an API server in this process, which a test can start again on the same folder.</summary>
internal sealed class LoopbackServer : IAsyncDisposable
{
    private readonly TestFolder _folder = new();
    private ClusterHost? _host;

    public LoopbackServer(ClusterLayout? layout = null)
    {
        Layout = layout ?? new ClusterLayout(_folder.PathOf("data"));
        Options = ClusterOptions.OnLoopback(Layout.DataDir, "one") with
        {
            Durable = false,
            SecurePort = Ports.Next(),
            EtcdPort = Ports.Next(),
            EtcdPeerPort = Ports.Next(),
            KubeletPort = Ports.Next(),
        };
    }

    public ClusterLayout Layout { get; }

    public ClusterOptions Options { get; set; }

    public KubeClient Client { get; private set; } = null!; // set by StartAsync

    public ServerRole Role { get; private set; } = null!; // set by StartAsync

    public StoreMembers Members => new(Layout, Options.EtcdPort, TimeProvider.System);

    private static CancellationToken None => TestContext.Current.CancellationToken;

    public async Task StartAsync(params ComponentFlag[] flags)
    {
        await StopAsync();
        Role = new ServerRole(Options with { ComponentFlags = flags }, new NoNodes(), TimeProvider.System, TextWriter.Null);
        _host = new ClusterHost(Role);
        await _host.StartAsync(None);
        using KubeClient hasty = ClusterRequests.AsAdministrator(Layout, Options.SecurePort, TimeProvider.System);
        Client = new KubeClient(hasty.Config with { Timeout = Wait.Deadline }, TimeProvider.System);
    }

    public BackupKeeper Keeper(TimeProvider time) => new(Layout, "one", Options.EtcdPort, static line => Assert.Fail(line), time);

    public Task<KubeObject> CreateMapAsync(string name, int bytes = 1) => Client.CreateAsync(Resources.ConfigMaps, "default", new JsonObject
    {
        ["metadata"] = new JsonObject { ["name"] = name },
        ["data"] = new JsonObject { ["a"] = new string('x', bytes) },
    }, None);

    public Task TouchMapAsync(string name, int number) => Client.PatchAsync(Resources.ConfigMaps, new ObjectKey("default", name),
        PatchKind.Merge, new JsonObject { ["metadata"] = new JsonObject { ["annotations"] = new JsonObject { ["n"] = $"{number}" } } },
        None);

    public Task DeleteMapAsync(string name) =>
        Client.DeleteAsync(Resources.ConfigMaps, new ObjectKey("default", name), DeleteOptions.None, None);

    /// <summary>Restores a moment from this server's backups, and returns the ConfigMaps of the default namespace.</summary>
    public async Task<IReadOnlyList<KubeObject>> RestoreMapsAsync(DateTimeOffset at)
    {
        string phrase = BackupPhrase.Ensure(Layout);
        string backup = ClusterBackup.Choose(Layout.Backups, phrase, at);
        await using AsideCluster aside =
            await AsideCluster.OpenAsync(_folder.PathOf("aside"), backup, phrase, at, TimeProvider.System, None);
        return (await aside.Client.ListAsync(Resources.ConfigMaps, "default", None)).Items;
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _folder.Dispose();
    }

    public async Task StopAsync()
    {
        if (_host is not null)
        {
            Client?.Dispose();
            await _host.DisposeAsync();
            _host = null;
        }
    }
}

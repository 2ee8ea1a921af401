using System.Net;
using System.Text.Json;
using Kapell.Client;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Tenants;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Testing;

namespace Kapell.Cluster.Tests.Hosting;

/// <summary>A hosted control plane in the test's process, on loopback ports, which can be stopped and started again.</summary>
internal sealed class HostedTenant : IAsyncDisposable
{
    private readonly DirectoryInfo _volume = Directory.CreateTempSubdirectory("kapell-tenant-");
    private readonly Ports _ports = new(5);
    private CancellationTokenSource _stopping = new();
    private Task _running = Task.CompletedTask;

    public HostedTenant(string from = "{}", string more = "") => Settings = new(_volume.FullName, JsonElement.Parse($$"""
        {"serverName": "a.b.kapell.internal", "memory": "1Gi", "storage": "1Gi", "backup": {"everyHours": 6}, "from": {{from}}{{more}} }
        """), new KeyIssuer(TimeProvider.System).NewKeys())
    {
        PortsOf = _ => OwnPorts,
        BindAddress = "127.0.0.1",
        EgressPort = _ports.Numbers[4],
        Secrets = _volume.FullName,
        OpenBucket = (_, _, _) => new Up.MemoryBucket(Bucket),
    };

    public TenantSettings Settings { get; set; }

    public (int Store, int Peer, int Api, int State) OwnPorts =>
        (_ports.Numbers[0], _ports.Numbers[1], _ports.Numbers[2], _ports.Numbers[3]);

    public SortedDictionary<string, byte[]> Bucket { get; init; } = [];

    public bool IsRunning => !_running.IsCompleted;

    public KubeClient Connect() => ClusterRequests.AsAdministrator(Settings.Layout, Settings.Ports.Api, TimeProvider.System);

    public void Begin(bool hasData) => _running = Task.Run(async () =>
    {
        using TenantHost host = new(Settings, TimeProvider.System, TextWriter.Null);
        await host.RunAsync(hasData, _stopping.Token);
    });

    public async Task StartAsync(bool hasData = false)
    {
        Begin(hasData);
        await new DataFolder.Polling(TimeProvider.System, TimeSpan.FromMinutes(2)).UntilAsync("the tenant is not ready", "", async () =>
        {
            await (_running.IsCompleted ? _running : Task.CompletedTask);
            Task asking = AskAsync();
            await asking.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return asking.Exception?.Message;
        }, CancellationToken.None);
    }

    public async Task<TenantState> AskAsync()
    {
        TenantClient manager = new(TimeProvider.System);
        return TenantState.Read(
            await manager.CallAsync(new(IPAddress.Loopback, OwnPorts.State), Settings.Keys.Token, TenantState.StatePath, [], default));
    }

    public async Task StopAsync()
    {
        await _stopping.CancelAsync();
        await (_running.IsFaulted ? Task.CompletedTask : _running); // StartAsync has thrown the fault
        _stopping.Dispose();
        _stopping = new();
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _stopping.Dispose();
        _ports.Dispose();
        _volume.Delete(recursive: true);
    }
}

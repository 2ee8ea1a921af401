using System.Text.Json.Nodes;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Objects;
using Kapell.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Tests how a running cluster reacts to changes of its machine.</summary>
public sealed class RunningClusterTests : IDisposable
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-running-");
    private readonly TestClock _clock = new();

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task The_cluster_warns_before_the_disk_is_full_and_follows_the_machines_address()
    {
        using Ports ports = new(4);
        ClusterLayout layout = new(_folder.FullName);
        ClusterOptions options = new()
        {
            DataDir = layout.DataDir, NodeName = "one", BindAddress = "127.0.0.1", Durable = false, ReadyTimeout = TimeSpan.FromMinutes(1),
            Disabled = ClusterOptions.Parts,
            SecurePort = ports.Numbers[0], EtcdPort = ports.Numbers[1], EtcdPeerPort = ports.Numbers[2], KubeletPort = ports.Numbers[3],
        };
        BridgedNodes nodes = new(options, _clock);
        using StringWriter said = new();
        await using ClusterHost host = new(options, nodes, _clock, TextWriter.Synchronized(said));
        await host.StartAsync(None);
        using CancellationTokenSource stop = new();
        Task waiting = host.WaitAsync(stop.Token);

        nodes.Room = new DiskSpace("/data", 300L << 20, 100L << 30);
        await UntilAsync(layout, options, "/api/v1/namespaces/default/events",
            static e => e["items"]!.AsArray().Any(static i => (string?)i!["reason"] == "StoreDiskLow"));
        Assert.Contains("has 300 MiB left", said.ToString(), StringComparison.Ordinal);
        Assert.Contains("has 300 MiB left", Duties.FaultsOf(layout)["disk"].Why, StringComparison.Ordinal);
        using (ClusterClient admin = new(layout, "ca", "super-admin", options.SecurePort))
        {
            // The duty sets its gauge after it has sent the event.
            const string Gauge = """kapell_duty_failing{duty="disk",node="one"} 1""";
            await new Polling(TimeProvider.System, TimeSpan.FromMinutes(1)).UntilAsync($"/metrics lacks {Gauge}", "", async () =>
                (await admin.TryGetAsync("/metrics", None)).Text.Contains(Gauge, StringComparison.Ordinal) ? null : "", None);
        }

        nodes.Room = new DiskSpace("/data", 50L << 30, 100L << 30);
        await UntilAsync(layout, options, "/version", _ => Duties.FaultsOf(layout).Count == 0);
        nodes.MachineAddress = "192.0.2.9";
        await UntilAsync(layout, options, "/api/v1/nodes/one",
            static n => n["status"]!["addresses"]!.AsArray().Any(static a => (string?)a!["address"] == "192.0.2.9"));
        await UntilAsync(layout, options, "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes",
            static s => s["endpoints"]!.ToJsonString().Contains("192.0.2.9", StringComparison.Ordinal));
        await stop.CancelAsync();
        await waiting;
    }

    [Fact]
    public async Task A_server_that_switches_a_guard_on_after_an_invitation_tells_its_workers()
    {
        using Ports ports = new(4);
        ClusterLayout layout = new(_folder.FullName);
        ClusterOptions options = new()
        {
            DataDir = layout.DataDir, NodeName = "one", BindAddress = "127.0.0.1", Durable = false, ReadyTimeout = TimeSpan.FromMinutes(1),
            Disabled = ClusterOptions.Parts, SeccompDefault = false,
            SecurePort = ports.Numbers[0], EtcdPort = ports.Numbers[1], EtcdPeerPort = ports.Numbers[2], KubeletPort = ports.Numbers[3],
        };
        await using (ClusterHost first = new(options, new BridgedNodes(options, _clock), _clock, TextWriter.Null))
        {
            await first.StartAsync(None);
            NodeSettings settings = new() { ClusterCidr = "a", ServiceCidr = "b", Disabled = [], SeccompDefault = false };
            await new Invitation(layout, options.SecurePort, settings, _clock).MakeAsync(null, TimeSpan.FromHours(1), None);
        }

        options = options with { SeccompDefault = true };
        await using ClusterHost second = new(options, new BridgedNodes(options, _clock), _clock, TextWriter.Null);
        await second.StartAsync(None);

        using ClusterClient client = new(layout, "ca", "super-admin", options.SecurePort);
        JsonNode? info = await client.TryReadAsync("/api/v1/namespaces/kube-public/configmaps/cluster-info", None);
        Assert.True(NodeSettings.Read($"{info?["data"]?[NodeSettings.FileName]}")?.SeccompDefault);
    }

    /// <summary>Advances the clock until the condition holds. The cluster checks its machine every ten seconds.</summary>
    private async Task UntilAsync(ClusterLayout layout, ClusterOptions options, string path, Func<JsonNode, bool> holds)
    {
        using ClusterClient client = new(layout, "ca", "super-admin", options.SecurePort);
        await TestKit.Wait.AdvancingAsync(
            () => _clock.Jump(TimeSpan.FromSeconds(4)),
            async () => await client.TryReadAsync(path, None) is { } found && holds(found),
            paceMilliseconds: 50,
            what: path);
    }
}

using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Core.Tokens;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Restores into a folder that knows more than the backup does.</summary>
public sealed class RestoreInPlaceTests : IAsyncLifetime
{
    private readonly LoopbackServer _server = new();

    private static CancellationToken None => TestContext.Current.CancellationToken;

    private ClusterLayout Layout => _server.Layout;

    private string Backup => Layout.DataDir + ".backup";

    public async ValueTask InitializeAsync()
    {
        await _server.StartAsync();
        JsonNode info = JsonNode.Parse("""
            {"metadata":{"name":"cluster-info"},"data":{"keys":"1 Retire","kubeconfig":"certificate-authority-data: b2xk"}}
            """)!;
        await _server.Client.CreateAsync(Resources.ConfigMaps, ClusterInfo.Key.Namespace, info, None);
        new KeptFlags(Layout).Write(new Dictionary<string, string>
        {
            ["node-name"] = "one",
            ["node-ip"] = "127.0.0.1",
            ["etcd-port"] = $"{_server.Options.EtcdPort}",
            ["etcd-peer-port"] = $"{_server.Options.EtcdPeerPort}",
        });
        await TestProcess.RunAsync(Programs.Kapell, "backup", "save", Backup, "--data-dir", Layout.DataDir);
        await _server.StopAsync();
    }

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Fact]
    public async Task Workers_are_shown_the_folders_authority_and_no_step_of_an_earlier_rotation()
    {
        await File.AppendAllTextAsync(Layout.PkiFile("ca.crt"), "\n", None); // stands for a later CA

        await RestoreAsync(0);
        await _server.StartAsync();

        KubeObject info = await _server.Client.GetAsync(Resources.ConfigMaps, ClusterInfo.Key, None);
        string authority = Convert.ToBase64String(await File.ReadAllBytesAsync(Layout.PkiFile("ca.crt"), None));
        Assert.Equal("certificate-authority-data: " + authority, info.Root.Get("data").Text("kubeconfig"));
        Assert.Equal("", info.Root.Get("data").Text("keys"));
    }

    [Fact]
    public async Task A_server_that_joined_after_the_backup_and_may_run_stops_the_restore()
    {
        using TcpListener later = new(IPAddress.Loopback, 0);
        later.Start();
        MachineRecord record = Layout.Record.Read();
        Layout.Record.Write(record with { Servers = [.. record.Servers, new KnownServer($"https://{later.LocalEndpoint}", "two")] });

        Assert.Contains("server two may still run", await RestoreAsync(1), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_second_restore_begins_far_above_the_revisions_of_the_first()
    {
        async Task<long> RevisionAfterRestoreAsync()
        {
            await RestoreAsync(0);
            await _server.StartAsync();
            return long.Parse((await _server.CreateMapAsync("new")).ResourceVersion, CultureInfo.InvariantCulture);
        }

        long first = await RevisionAfterRestoreAsync();

        Assert.InRange(await RevisionAfterRestoreAsync(), first + 900_000_000, long.MaxValue);
    }

    [Fact]
    public async Task A_worker_that_joined_after_the_backup_gets_its_rights_again()
    {
        await RestoreAsync(0);
        await _server.StartAsync();
        using ClusterClient admin = new(Layout, "ca", "super-admin", _server.Options.SecurePort);
        ReturningWorkers duty = new(_server.Role);
        await duty.AdmitAsync(None);
        Assert.False(await JoinRights.ExistAsync(admin, None));

        await new OwnNode("two", "a-b", TimeProvider.System).RegisterAsync(_server.Client, "192.0.2.2", None);
        await duty.AdmitAsync(None);

        Assert.True(await JoinRights.ExistAsync(admin, None));
        Assert.Contains(_server.Role.Duties, static d => d.Name == "workers");
    }

    private async Task<string> RestoreAsync(int exitCode)
    {
        await _server.StopAsync();
        Directory.Delete(Layout.Etcd, recursive: true);
        string phrase = $"KAPELL_RECOVERY_PHRASE={BackupPhrase.Ensure(Layout)}";
        TestProcess.Outcome outcome = await TestProcess.CaptureAsync(
            "env", [phrase, Programs.Kapell, "restore", Backup, "--data-dir", Layout.DataDir], TestKit.Wait.Deadline);
        Assert.True(outcome.ExitCode == exitCode, $"{outcome}");
        return outcome.Errors;
    }
}

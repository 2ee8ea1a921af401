using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Drills;

/// <summary><c>kapell restore</c> of objects that are newer than the last backup, and so only in its log.</summary>
internal static class BackupDrills
{
    public static async Task UndeleteNamespaceAsync(this DrillCluster cluster, string server)
    {
        string space = $"kept-{server}";
        Shell machine = cluster.On(server);
        await machine.RunAsync("kapell backup save");
        await machine.RunAsync($"kubectl create namespace {space} && kubectl create secret generic word -n {space} --from-literal=a=b");
        await UntilLoggedAsync(machine);
        string moment = await machine.RunAsync("sleep 1; date -u +%FT%TZ"); // rounded down, and still after the log's record

        await machine.RunAsync($"kubectl delete namespace {space}");
        Assert.Empty(await cluster.ListAsync(Resources.Secrets, space));
        Assert.Matches("restored", await machine.RunAsync($"kapell restore --at {moment.Trim()} --only {space}"));
        KubeObject secret = Assert.Single(await cluster.ListAsync(Resources.Secrets, space));
        Assert.Equal("b"u8, secret.Root.Get("data", "a").GetBytesFromBase64());
        await cluster.AssertRecoveredAsync(Quorum.Kept);
    }

    /// <summary>The servers return with new disks at new addresses, and the nodes must find them.</summary>
    public static async Task RestoreAllServersAsync(this DrillCluster cluster)
    {
        using TestFolder folder = new();
        Shell first = cluster.On("server1");
        await first.RunAsync("kapell backup save && kubectl create configmap after-the-backup");
        string phrase = await first.RunAsync("cat /var/lib/kapell/pki/recovery-phrase");
        string restore = $"KAPELL_RECOVERY_PHRASE='{phrase.Trim()}' kapell restore --at now";
        await UntilLoggedAsync(first);
        await first.RefusesAsync("still runs, on server1", $"{restore} /var/lib/kapell/backups --data-dir /tmp/beside");
        await cluster.Lab.ArchiveAsync("server1", "backups", folder.PathOf("backups"));

        await cluster.LabAsync("kill", DrillCluster.Servers);
        foreach (string server in DrillCluster.Servers)
        {
            await cluster.LabAsync("wipe", server);
            await cluster.LabAsync("readdress", server);
        }

        await cluster.LabAsync("start", "server1"); // with a new, empty cluster
        await first.RunAsync(MachineLab.Wipe);
        await cluster.Lab.InstallAsync(folder.PathOf("backups"), "server1", "/tmp/backups.tar");
        await first.RunAsync("tar xf /tmp/backups.tar -C /tmp");
        Assert.Matches("restored revision", await first.RunAsync($"{restore} /tmp/backups --node-name server1"));
        await first.RunAsync($"kapell up {MachineLab.StartFlags} --node-name server1");
        await cluster.LabAsync("start", "server2", "server3");
        await cluster.RenewCredentialsAsync();
        await cluster.AssertRecoveredAsync(Quorum.Lost);
        Assert.Contains(await cluster.ListAsync(Resources.ConfigMaps), static map => map.Name == "after-the-backup");
    }

    /// <summary>Waits for two of the records that the log gets every ten seconds. The first may have begun before this call.</summary>
    private static async Task UntilLoggedAsync(Shell server) => await server.RunAsync("""
        sizes() { find /var/lib/kapell/backups -name '*.log' -printf '%s '; }
        for record in 1 2; do
          before=$(sizes)
          while [ "$(sizes)" = "$before" ]; do sleep 0.5; done
        done
        """);
}

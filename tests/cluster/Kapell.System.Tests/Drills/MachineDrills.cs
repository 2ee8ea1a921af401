using System.Diagnostics;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Drills;

/// <summary>Faults of processes, machines, disks and the network, which lose no write.</summary>
internal static class MachineDrills
{
    public static async Task KillProcessAsync(this DrillCluster cluster, string server)
    {
        await cluster.Lab.SignalAsync(server, "KILL");
        await cluster.ClientsGoOnAsync();
        await cluster.On(server).RunAsync("kapell up --detach");
        await cluster.AssertRecoveredAsync(Quorum.Kept);
    }

    public static async Task CrashAsync(this DrillCluster cluster, string server)
    {
        await cluster.LabAsync("kill", server);
        await cluster.ClientsGoOnAsync();
        await cluster.LabAsync("start", server);
        await cluster.AssertRecoveredAsync(Quorum.Kept);
    }

    public static async Task LoseDiskAsync(this DrillCluster cluster, string server)
    {
        await cluster.LabAsync("kill", server);
        await cluster.LabAsync("wipe", server);
        await cluster.ClientsGoOnAsync();
        await cluster.LabAsync("start", server);
        await cluster.AssertRecoveredAsync(Quorum.Kept);
    }

    public static async Task LoseLogAsync(this DrillCluster cluster, string server)
    {
        await cluster.On(server).RunAsync("rm /var/lib/kapell/etcd/member/wal/*.wal");
        await cluster.LabAsync("kill", server);
        await cluster.LabAsync("start", server);
        await cluster.AssertRecoveredAsync(Quorum.Kept);
        await cluster.On(server).SaysAsync("former .* from before a repair", "kapell status");
    }

    public static async Task ReaddressAsync(this DrillCluster cluster, string server)
    {
        await cluster.LabAsync("readdress", server);
        await cluster.AssertRecoveredAsync(Quorum.Kept);
    }

    public static async Task PartitionAsync(this DrillCluster cluster, string server, int seconds)
    {
        await cluster.LabAsync("cut", server);
        Stopwatch cut = Stopwatch.StartNew();
        await cluster.ClientsGoOnAsync();
        await Wait.UntilAsync(() => cut.Elapsed.TotalSeconds >= seconds);
        await cluster.Lab.LabAsync("heal");
        await cluster.AssertRecoveredAsync(Quorum.Kept);
    }

    public static async Task CrashAllAsync(this DrillCluster cluster)
    {
        await cluster.LabAsync("kill", DrillCluster.Servers);
        await cluster.LabAsync("start", "server3"); // alone, and so without a quorum
        await cluster.LabAsync("start", "server1", "server2");
        await cluster.AssertRecoveredAsync(Quorum.Returns);
    }

    /// <summary>As after the reset of a DHCP server, no server knows a valid address of any peer.</summary>
    public static async Task ReaddressAllAsync(this DrillCluster cluster)
    {
        await cluster.LabAsync("kill", DrillCluster.Servers);
        foreach (string server in DrillCluster.Servers)
        {
            await cluster.LabAsync("readdress", server);
        }

        await cluster.LabAsync("start", DrillCluster.Servers);
        await cluster.AssertRecoveredAsync(Quorum.Returns);
    }

    public static async Task FillDiskAsync(this DrillCluster cluster, string server)
    {
        Shell machine = cluster.On(server);
        await cluster.LabAsync("fill", server);
        Stopwatch full = Stopwatch.StartNew();
        await cluster.ClientsGoOnAsync();
        await Wait.UntilAsync(() => full.Elapsed.TotalSeconds >= 3); // for the store to run into the full disk
        Assert.Equal($"configmap/full-{server}\n", await machine.RunAsync($"kubectl create configmap full-{server} -oname"));
        await cluster.Lab.LabAsync("heal");
        await ServerStatus.UntilAsync(machine, static status => status.Says("servers", "1 of them may fail"), "the store follows again");

        // A kubelet that has seen the full disk reports DiskPressure for five minutes, as upstream's does. A restart spares the wait.
        await cluster.KillProcessAsync(server);
    }

    /// <summary>Starts node2 from a copy of a running server's disk.</summary>
    public static async Task CloneDiskAsync(this DrillCluster cluster, string server)
    {
        using TestFolder folder = new();
        Shell clone = cluster.On("node2");
        await clone.RunAsync(MachineLab.Wipe);
        await cluster.Lab.ArchiveAsync(server, "--exclude=./containerd --exclude=./kubelet --exclude=./images .", folder.PathOf("disk"));
        await cluster.Lab.InstallAsync(folder.PathOf("disk"), "node2", "/tmp/disk.tar");
        await clone.RunAsync("tar xf /tmp/disk.tar -C /var/lib/kapell");
        await clone.RefusesAsync("this disk is a copy", "kapell up --detach --node-ip=$(hostname -i | cut -d' ' -f1)");

        await cluster.LoseDiskAsync("node2");
    }
}

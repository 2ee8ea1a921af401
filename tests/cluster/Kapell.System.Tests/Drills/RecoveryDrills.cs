using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Drills;

/// <summary><c>kapell recover</c> on a server without a quorum, rightly and by mistake.</summary>
internal static class RecoveryDrills
{
    public static async Task LoseTwoServersAsync(this DrillCluster cluster)
    {
        Shell survivor = cluster.On("server1");
        await cluster.LabAsync("kill", "server2", "server3");
        Assert.Matches("--lost=server2,server3", await RefusalAsync(survivor));
        await RecoverAsync(survivor, "server2,server3");
        await ServerStatus.UntilAsync(
            survivor, static status => status.Says("keys", "^server2 was a server"), "a warning that the lost servers hold the keys");
        await cluster.LabAsync("start", "server2", "server3");
        await cluster.AssertRecoveredAsync(Quorum.Lost);
    }

    /// <summary>The other two servers are only partitioned, and keep their quorum. Afterwards they must join the newer epoch.</summary>
    public static async Task RecoverBesideMajorityAsync(this DrillCluster cluster)
    {
        async Task<string[]> StoresSetAsideAsync() =>
            (await cluster.On("server2").RunAsync("find /var/lib/kapell -maxdepth 1 -name 'etcd.2*'")).Split('\n');
        Task<string> EpochAsync(string server) => cluster.On(server).RunAsync("cd /var/lib/kapell/conf && [ ! -e epoch ] || cat epoch");

        string[] before = await StoresSetAsideAsync();
        await cluster.LabAsync("cut", "server3");
        Assert.Matches("store ends at", await RefusalAsync(cluster.On("server3")));
        await RecoverAsync(cluster.On("server3"), "server1,server2");
        string epoch = await EpochAsync("server3");
        Assert.NotEqual(epoch, await EpochAsync("server1"));

        await cluster.Lab.LabAsync("heal");
        foreach (string server in DrillCluster.Servers)
        {
            await Wait.ForAsync(() => EpochAsync(server), own => own == epoch, within: 3 * Wait.Deadline, what: $"{server} in {epoch}");
        }

        await cluster.AssertRecoveredAsync(Quorum.Lost);
        Assert.NotEmpty((await StoresSetAsideAsync()).Except(before));
    }

    /// <summary>Split brain: neither half has a majority, and the operator recovers both.</summary>
    public static async Task RecoverBothHalvesAsync(this DrillCluster cluster)
    {
        (Shell staying, Shell yielding) = (cluster.On("server1"), cluster.On("server2"));
        await cluster.LabAsync("kill", "server3");
        await cluster.LabAsync("cut", "server1,node1");
        await Task.WhenAll(RecoverAsync(staying, "server2,server3"), RecoverAsync(yielding, "server1,server3"));
        await cluster.Lab.LabAsync("heal");
        await ServerStatus.UntilAsync(
            staying,
            static status => status.IsUnhealthy && status.Says("servers", "server2 was recovered too.*two clusters go on"),
            "a report of two clusters");

        string join = await ThreeServers.InviteAsync(staying);
        await yielding.RunAsync("kapell down --now --force && mv /var/lib/kapell/etcd /var/lib/kapell/etcd.apart");
        await yielding.RunAsync($"{join} --node-name server2");
        await cluster.LabAsync("start", "server3");
        await cluster.AssertRecoveredAsync(Quorum.Lost);
    }

    /// <summary>Returns the error of a recovery that confirms no loss.</summary>
    private static async Task<string> RefusalAsync(Shell server)
    {
        TestProcess.Outcome outcome = await WithoutLeaderAsync(server, "kapell recover");
        Assert.True(outcome.ExitCode != 0, outcome.ToString());
        return outcome.Errors;
    }

    private static async Task RecoverAsync(Shell server, string lost)
    {
        TestProcess.Outcome outcome = await WithoutLeaderAsync(server, $"kapell recover --lost={lost}");
        Assert.True(outcome.ExitCode == 0, outcome.ToString());
    }

    /// <summary>Repeats a recovery while the server has not noticed the loss of its quorum, which takes an election timeout.</summary>
    private static Task<TestProcess.Outcome> WithoutLeaderAsync(Shell server, string command) => Wait.ForAsync(
        () => server.TryAsync(command), static outcome => !outcome.Errors.Contains("needs no recovery", StringComparison.Ordinal));
}

using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Drills;

/// <summary>Rotations of the cluster's keys, and the removal of servers that knew them.</summary>
internal static class KeyDrills
{
    private const string Rotate = "kapell certificates rotate-authority";

    public static async Task RotateKeysAsync(this DrillCluster cluster, string server)
    {
        Assert.Matches("the new keys are in use", await cluster.On(server).RunAsync(Rotate));
        await FinishRotationAsync(cluster, cluster.On(server));
        await cluster.AssertRecoveredAsync(Quorum.Kept);
    }

    public static async Task RemoveAndReplaceAsync(this DrillCluster cluster, string server)
    {
        static bool IsInvitation(KubeObject secret) => secret.Name.StartsWith("bootstrap-token-", StringComparison.Ordinal);
        Shell other = cluster.On(DrillCluster.Servers.First(name => name != server));
        await other.RunAsync("kapell invite --control-plane");
        Assert.Contains(await cluster.ListAsync(Resources.Secrets, "kube-system"), IsInvitation);

        await cluster.LabAsync("kill", server);
        await cluster.ClientsGoOnAsync();
        Assert.Matches("rotated now", await other.RunAsync($"kapell remove {server}"));
        await FinishRotationAsync(cluster, other);
        Assert.DoesNotContain(await cluster.ListAsync(Resources.Secrets, "kube-system"), IsInvitation);
        await ReplaceAsync(cluster, server);
    }

    /// <summary>A server that is removed while a rotation waits for pods knows the new keys, so a second rotation must follow.</summary>
    public static async Task RemoveDuringRotationAsync(this DrillCluster cluster)
    {
        const string AsRemovedServer =
            "kubectl --kubeconfig /tmp/removed --server https://127.0.0.1:6443 --insecure-skip-tls-verify get namespace default -oname";
        (Shell server, Shell node) = (cluster.On("server1"), cluster.On("node2"));
        await server.RunAsync(Rotate);
        await RestartClientsAsync(cluster, server);
        await node.RunAsync("printf '%s' \"$1\" >/tmp/removed", await cluster.On("server3").RunAsync("cat /var/lib/kapell/kubeconfig"));

        await cluster.LabAsync("kill", "server3");
        await cluster.ClientsGoOnAsync();
        Assert.Matches("once more", await server.RunAsync("kapell remove server3"));
        Assert.Equal("namespace/default\n", await node.RunAsync(AsRemovedServer));
        await FinishRotationAsync(cluster, server);
        await node.RefusesAsync("logged in|Unauthorized", AsRemovedServer);
        await ReplaceAsync(cluster, "server3");
    }

    private static async Task RestartClientsAsync(DrillCluster cluster, Shell server)
    {
        await cluster.RenewCredentialsAsync();
        await server.RunAsync("kubectl rollout restart deployment/web && kubectl rollout status deployment/web");
    }

    private static async Task FinishRotationAsync(DrillCluster cluster, Shell server)
    {
        await RestartClientsAsync(cluster, server);
        Assert.Matches("no longer trusted", await server.RunAsync(Rotate));
        await cluster.RenewCredentialsAsync();
    }

    private static async Task ReplaceAsync(DrillCluster cluster, string server)
    {
        await cluster.LabAsync("wipe", server);
        await cluster.LabAsync("start", server);
        await cluster.AssertRecoveredAsync(Quorum.Kept);
    }
}

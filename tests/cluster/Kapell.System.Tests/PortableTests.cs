using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>Runs the code paths for macOS and Windows on this system.</summary>
[Trait(Suite.Name, Suite.Quick)]
[Collection(Lanes.Quick)]
public sealed class PortableTests
{
    [Fact]
    public async Task A_member_locks_its_folder_and_keeps_a_write_through_a_kill()
    {
        Assert.SkipWhen(Programs.Etcdctl is null, "needs etcdctl");
        using TestFolder folder = new();
        string client = $"http://127.0.0.1:{Ports.Next()}";
        string peer = $"http://127.0.0.1:{Ports.Next()}";
        string[] member =
        [
            "etcd", "--data-dir", folder.PathOf("store"), "--listen-client-urls", client, "--advertise-client-urls", client,
            "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", $"default={peer}",
        ];
        await using (TestProcess killed = PortableCluster.Launch(Programs.Kapell, member))
        {
            await TestProcess.UntilSuccessAsync(Programs.Etcdctl, "--endpoints", client, "put", "greeting", "hello");
            await IsRefusedAsync($"process {killed.Id}", member);
        }

        await using TestProcess restarted = PortableCluster.Launch(Programs.Kapell, member);
        Assert.Equal("greeting\nhello\n", await TestProcess.UntilSuccessAsync(Programs.Etcdctl, "--endpoints", client, "get", "greeting"));
    }

    [Fact]
    public async Task A_cluster_locks_its_folder_and_keeps_a_deployment_through_a_kill()
    {
        await using PortableCluster cluster = new();
        await cluster.StartAsync(Programs.Kapell);
        await cluster.KubectlAsync("create", "deployment", "web", "--image=web", "--replicas=2");
        await cluster.RollsOutAsync("deployment/web");
        await IsRefusedAsync($"process {cluster.Process.Id}", cluster.UpArguments);
        await TestProcess.UntilSuccessAsync("env", "KAPELL_PORTABLE=1", Programs.Kapell, "status", "--data-dir", cluster.DataFolder);

        await cluster.StartAsync(Programs.Kapell);
        await cluster.RollsOutAsync("deployment/web");
        await TestProcess.RunAsync("env", "KAPELL_PORTABLE=1", Programs.Kapell, "down", "--data-dir", cluster.DataFolder);
        await cluster.Process.ExitCodeAsync();
    }

    [Fact]
    public Task A_kubelet_says_that_containers_need_Linux() => IsRefusedAsync("containers need Linux", "kubelet");

    private static async Task IsRefusedAsync(string reason, params string[] arguments)
    {
        await using TestProcess process = PortableCluster.Launch(Programs.Kapell, arguments);
        Assert.NotEqual(0, await process.ExitCodeAsync());
        Assert.Contains(reason, process.Output, StringComparison.Ordinal);
    }
}

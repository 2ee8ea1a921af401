using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>The former release starts a cluster, this one takes it over, and the former one can still stop it.</summary>
[Trait(Suite.Name, Suite.Soak)]
public sealed class ModeUpgradeTests
{
    private const string Containers = "kubectl get pods -ojsonpath={..containerID}";

    [Theory(Explicit = true)]
    [InlineData(Workstation.Root, "--workers=1")]
    [InlineData(Workstation.Root, "--isolate=false")]
    [InlineData(Workstation.Developer, "--node=real")]
    [InlineData(Workstation.Developer, "--node=simulated")]
    [InlineData(Workstation.Developer, "--no-node")]
    public async Task A_cluster_of_each_mode_keeps_its_objects_and_containers(string user, string flag)
    {
        Assert.SkipWhen(File.Exists(Programs.Kapell + ".dll"), "needs the native program: set KAPELL_PROGRAM to the result of ./native");
        Assert.SkipWhen(FormerRelease.Program is null, "needs a release with isolated nodes, such as d44a588d, in KAPELL_FORMER");
        string former = await FormerRelease.ProgramAsync(asOneFile: true);
        bool isReal = flag is not ("--node=simulated" or "--no-node");
        await using Workstation station = await Workstation.StartAsync(user);
        await station.RunAsync($"""
            install -D '{former}' installed/kapell
            kapell up --name dev {flag} --ready-timeout 5m
            kubectl create configmap kept
            """);
        if (isReal)
        {
            await station.RunAsync("""
                kubectl run web --image=nginx --overrides='{"spec": {"nodeName": "dev-control-plane"}}'
                kubectl wait pod/web --for=condition=Ready --timeout=5m
                """);
        }

        string containers = await station.RunAsync(Containers);

        // The former release's command waits for a Node, also where there is none.
        string command = flag == "--no-node" ? $"'{Programs.Kapell}'" : "kapell";
        await station.RunAsync($"{command} upgrade '{Programs.Kapell}' --name dev");

        await station.UntilAsync($"cmp '{Programs.Kapell}' installed/kapell && kapell status --name dev >/dev/null", "");
        await station.RunAsync("kubectl get configmap kept");
        if (isReal)
        {
            await station.RunAsync("pkill -KILL -x containerd"); // the machine has its own processes
            await station.UntilAsync("kubectl exec web -- sh -c 'echo alive'", "alive");
        }

        Assert.Equal(containers, await station.RunAsync(Containers));
        await station.RunAsync($"'{former}' down --name dev --now");
        await station.UntilAsync("! ps -eo comm | grep -E 'containerd|kapell|nginx'", "");
    }
}

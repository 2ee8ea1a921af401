using Kapell.Lab.Members;
using Kapell.Storage;

namespace Kapell.Tour;

/// <summary>The commands and checks of the chapter about the Cluster Autoscaler.</summary>
internal static class AutoscalerRun
{
    private const string Kubectl = ClusterRuns.Apply, Shell = "kapell lab exec server1 sh -c";
    private const string Nodes = $"{Kubectl} get nodes -l kapell.io/node-group=pool";

    public static async Task RunAsync(Stage stage)
    {
        // The chapter "nodes" leaves its nodes in the tour's lab, under the names that the group will use.
        await stage.RunQuietlyAsync($"{Kubectl} delete --raw /api/v1/nodes?labelSelector=kapell.io/simulated%3Dtrue");
        await stage.CreateAsync($"{Kubectl} create deployment hungry --image=nginx --replicas=0");
        await stage.InsistAsync($"{Kubectl} patch deployment hungry -p 'spec: {{replicas: 5, template: {{spec: {{nodeSelector: "
            + "{kapell.io/node-group: pool}, containers: [{name: nginx, resources: {requests: {cpu: 1}}}]}}}'");
        await stage.UntilAsync("pods", async () => await CountAsync(stage, $"{Kubectl} get pods -l app=hungry") == 5);
        Ran waiting = await stage.InsistAsync($"{Kubectl} get pods -l app=hungry");
        stage.Check(!waiting.Says("Running"), "five pods are Pending: their group has no node", "노드 그룹이 비어 있어 파드 다섯 개가 Pending이다");

        string address = $"127.0.0.1:{MemberPorts.FindRange(1)}", settings = Path.Combine(stage.Folder, "cloud.yaml");
        UnsyncedFile.WriteText(settings, $"address: {address}\ngrpc_timeout: 1m\n");
        using SecondTerminal cloud = await stage.BeginAsync($"{Shell} 'kapell simulated-nodes --kubeconfig=\"$KUBECONFIG\" "
            + $"--node-group=pool --node-cpu=2 --nodes=0 --max-nodes=5 --provider-address={address}'");
        using SecondTerminal autoscaler = await stage.BeginAsync($"{Shell} 'kapell cluster-autoscaler --kubeconfig=\"$KUBECONFIG\" "
            + $"--cloud-config=\"{settings}\" --address= --leader-elect=false --scan-interval=1s --scale-down-unneeded-time=3s "
            + "--scale-down-delay-after-add=5s --node-delete-delay-after-taint=1s'");
        await stage.InsistAsync($"{Kubectl} rollout status deployment/hungry --timeout=10m");
        int count = (await stage.InsistAsync(Nodes)).Output.Split('\n').Count(static l => l.Contains("Ready", StringComparison.Ordinal));
        stage.Check(count >= 3, $"the group has grown from 0 to {count} nodes", $"노드 그룹이 0대에서 {count}대로 늘었다");

        await stage.InsistAsync($"{Kubectl} delete deployment hungry --ignore-not-found");
        await stage.UntilAsync("nodes", async () => await CountAsync(stage, Nodes) == 0);
        await stage.InsistAsync($"{Kubectl} get nodes");
        stage.Note("without pods the group is empty again", "파드가 없어지자 노드 그룹도 다시 비었다");
    }

    /// <returns>Null if the list cannot be read.</returns>
    private static async Task<int?> CountAsync(Stage stage, string list)
    {
        Ran names = await stage.RunQuietlyAsync(list + " -o name");
        return names.IsGood ? names.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries).Length : null;
    }
}

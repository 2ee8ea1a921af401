namespace Kapell.Cli.Tour;

/// <summary>Chapters that would disrupt the three-server lab, and so run on one server and a worker node.</summary>
internal static class ServerChapters
{
    private const string On = "kapell lab exec server";
    private const string Data = "/var/lib/kapell";
    private const int Nodes = 2000;

    public static IReadOnlyList<Chapter> All { get; } =
    [
        new("restore", Scene.Server, static t => t.Restore, 1, RestoreAsync),
        new("exchange", Scene.Server, static t => t.Exchange, 0, ExchangeAsync) { Needs = ["etcd", "etcdctl"] },
        new("nodes", Scene.Server, static t => t.Nodes, 2, NodesAsync),
    ];

    private static async Task RestoreAsync(Stage stage)
    {
        await stage.RunAsync($"{On} kubectl run kept --image=nginx {ClusterChapters.On("node1")}");
        await stage.RunQuietlyAsync($"{On} kubectl wait pod/kept --for=condition=Ready --timeout=120s");
        // The pod's status would be restored from the backup in any case. Only a file in the container proves that it did not restart.
        await stage.RunAsync($"{On} kubectl exec kept -- sh -c 'echo the same container >/mark'");
        await stage.RunAsync($"{On} kapell backup save /tmp/tour.backup");
        await stage.RunAsync($"{On} kubectl create configmap later");
        await stage.RunAsync($"{On} sh -c 'kapell down --force --now; rm -r {Data}/etcd'");
        Ran restored = await stage.RunAsync(
            $"{On} sh -c 'KAPELL_RECOVERY_PHRASE=$(cat {Data}/pki/recovery-phrase) kapell restore /tmp/tour.backup --node-name server'");
        Ran up = await stage.RunAsync($"{On} kapell up --detach --offline --install=false --images /run/lab/images --node-name server");
        Ran later = await stage.RunAsync($"{On} kubectl get configmap later");
        stage.Check(restored.IsGood && up.IsGood && later.Output.Contains("NotFound", StringComparison.Ordinal), stage.Texts.LaterIsLost);
        await stage.UntilAsync("exec", async () => (await stage.RunQuietlyAsync($"{On} kubectl exec kept -- sh -c :")).IsGood);
        Ran mark = await stage.RunAsync($"{On} kubectl exec kept -- cat /mark");
        await stage.RunQuietlyAsync($"{On} kubectl delete pod kept --wait=false");
        stage.Check(mark.Output.Trim() == "the same container", stage.Texts.SameContainers, "kept");
    }

    private static async Task ExchangeAsync(Stage stage)
    {
        const string Store = "http://127.0.0.1:4001", Kubectl = $"{On} kubectl --server=https://127.0.0.1:7443", Pki = $"{Data}/pki";
        await stage.RunAsync($"{On} etcd --version");
        using SecondTerminal store = await stage.BeginAsync($"{On} etcd --data-dir=/tmp/other --listen-client-urls={Store} "
            + $"--advertise-client-urls={Store} --listen-peer-urls=http://127.0.0.1:4002");
        using SecondTerminal server = await stage.BeginAsync($"{On} kapell apiserver --etcd-servers={Store} --secure-port=7443 "
            + $"--tls-cert-file={Pki}/apiserver.crt --tls-private-key-file={Pki}/apiserver.key --client-ca-file={Pki}/ca.crt "
            + $"--service-account-key-file={Pki}/sa.pub --service-account-signing-key-file={Pki}/sa.key --service-account-issuer=tour");
        await stage.UntilAsync("apiserver", async () => (await stage.RunQuietlyAsync($"{Kubectl} get --raw /readyz")).IsGood);
        await stage.RunAsync($"{Kubectl} create namespace exchanged");
        Ran keys = await stage.RunAsync($"{On} env ETCDCTL_ENDPOINTS={Store} etcdctl get /registry/namespaces/ --prefix --keys-only");
        stage.Check(keys.Output.Contains("/registry/namespaces/exchanged", StringComparison.Ordinal), stage.Texts.InOtherStore);
    }

    private static async Task NodesAsync(Stage stage)
    {
        const string Count = $"{On} sh -c 'kubectl get nodes -l kapell.io/simulated=true | grep -cw Ready'";
        long began = stage.Time.GetTimestamp();
        using SecondTerminal fleet = await stage.BeginAsync($"{On} kapell simulated-nodes --kubeconfig={Data}/kubeconfig --nodes={Nodes}");
        await stage.UntilAsync("nodes", async () => (await stage.RunQuietlyAsync(Count)).Output.Trim() == $"{Nodes}");
        double seconds = stage.Time.GetElapsedTime(began).TotalSeconds;
        stage.Check((await stage.RunAsync(Count)).Output.Trim() == $"{Nodes}", stage.Texts.NodesReady, Nodes, Math.Round(seconds));
    }
}

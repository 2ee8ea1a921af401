using Kapell.Lab.Members;
using Kapell.Machinery;
using Kapell.Node.Images;

namespace Kapell.Tour;

/// <summary>The commands and checks of the chapters that would disrupt three servers, and so run on one server and a worker node.</summary>
internal static class ServerRuns
{
    private const string On = "kapell lab exec server", OnSimulated = "kapell lab exec server1";
    private const string Guest = $"{On} kubectl --kubeconfig=/tmp/guest.yaml";
    private const string Data = "/var/lib/kapell";
    private const int Nodes = 2000;

    public static async Task RestoreAsync(Stage stage)
    {
        await stage.CreateAsync($"{On} kubectl run kept --image=nginx {ClusterRuns.On("node1")}");
        await stage.RunQuietlyAsync($"{On} kubectl wait pod/kept --for=condition=Ready --timeout=10m");
        // The pod's status would be restored from the backup in any case. Only a file in the container proves that it did not restart.
        await stage.RunAsync($"{On} kubectl exec kept -- sh -c 'echo the same container >/mark'");
        await stage.RunAsync($"{On} kapell backup save /tmp/tour.backup");
        await stage.CreateAsync($"{On} kubectl create configmap later");
        await stage.RunAsync($"{On} sh -c 'kapell down --force --now; rm -r {Data}/etcd'");
        Ran restored = await stage.RunAsync(
            $"{On} sh -c 'KAPELL_RECOVERY_PHRASE=$(cat {Data}/pki/recovery-phrase) kapell restore /tmp/tour.backup --node-name server'");
        Ran up = await stage.RunAsync($"{On} kapell up --detach --offline --install=false --images /run/lab/images --node-name server");
        Ran later = await stage.RunAsync($"{On} kubectl get configmap later");
        stage.Check(restored.IsGood && up.IsGood && later.Says("NotFound"),
            "the cluster is back, without what was written after the backup", "클러스터가 돌아왔고, 백업 뒤에 쓴 것은 없다");
        await stage.UntilAsync("exec", async () => (await stage.RunQuietlyAsync($"{On} kubectl exec kept -- sh -c :")).IsGood);
        Ran mark = await stage.RunAsync($"{On} kubectl exec kept -- cat /mark");
        await stage.RunQuietlyAsync($"{On} kubectl delete pod kept --wait=false");
        stage.Check(mark.Output.Trim() == "the same container", "the container is the same one", "컨테이너가 그대로다");
    }

    public static async Task ExchangeAsync(Stage stage)
    {
        int port = MemberPorts.FindRange(3);
        string url = $"http://127.0.0.1:{port}", kubectl = $"{OnSimulated} kubectl --server=https://127.0.0.1:{port + 2}";
        await stage.RunAsync("etcd --version");
        using SecondTerminal store = await stage.BeginAsync($"etcd --data-dir='{stage.Folder}/other' --listen-client-urls={url} "
            + $"--advertise-client-urls={url} --listen-peer-urls=http://127.0.0.1:{port + 1}");
        using SecondTerminal server = await stage.BeginAsync($"{OnSimulated} sh -c 'cd \"$LAB_PKI\"; kapell apiserver --etcd-servers={url} "
            + $"--bind-address=127.0.0.1 --secure-port={port + 2} --tls-cert-file=apiserver.crt --tls-private-key-file=apiserver.key "
            + "--client-ca-file=ca.crt --service-account-key-file=sa.pub --service-account-signing-key-file=sa.key "
            + "--service-account-issuer=tour'");
        await stage.UntilAsync("apiserver", async () => (await stage.RunQuietlyAsync($"{kubectl} get --raw /readyz")).IsGood);
        await stage.CreateAsync($"{kubectl} create namespace exchanged");
        Ran keys = await stage.InsistAsync($"env ETCDCTL_ENDPOINTS={url} etcdctl get /registry/namespaces/ --prefix --keys-only");
        stage.Check(keys.Says("/registry/namespaces/exchanged"), "the new namespace is a key in that etcd", "새 네임스페이스가 그 etcd에 키로 들어 있다");
    }

    public static async Task HostedAsync(Stage stage)
    {
        string address = (await stage.InsistAsync($"{On} kubectl get node server -o jsonpath={{.status.addresses[0].address}}")).Output;
        await stage.InsistAsync($"{On} sh -c 'kapell cluster manifest --address {address.Trim()}:7444 | kubectl apply -f -'");
        await stage.InsistAsync($"{On} kubectl -n kube-system rollout status deployment kapell-hosting");
        await stage.RunAsync($"{On} kapell cluster create guest --nodes 0:3");
        await stage.InsistAsync($"{On} sh -c 'kapell cluster kubeconfig guest >/tmp/guest.yaml'");
        await stage.InsistAsync($"{Guest} create deployment web --image=nginx");
        await stage.InsistAsync($"{Guest} rollout status deployment web");
        stage.Check((await stage.InsistAsync($"{Guest} get nodes")).Says("simulated-"),
            "the node group has grown from zero", "노드 그룹이 0대에서 늘어났다");
        await GrowAsync(stage);
        await stage.InsistAsync($"{On} kubectl delete pod -l kapell.io/cluster=guest");
        stage.Check((await stage.InsistAsync($"{Guest} get deployments")).Says("web"),
            "a new pod serves the same objects to the same kubeconfig", "새 파드가 같은 kubeconfig에 같은 객체로 응답한다");
        string image = NodeImage.Reference; // a second tag stands for a newer release
        foreach (string machine in (string[])["server", "node1"])
        {
            await stage.RunQuietlyAsync($"kapell lab exec {machine} sh -c 'ctr -a /run/kapell/*/containerd.sock -n k8s.io images tag "
                + $"{image} {image.Split(':')[0]}:next'");
        }

        await stage.InsistAsync($"{On} kubectl patch cluster guest --type=merge -p 'spec: {{version: next}}'");
        await stage.UntilAsync("upgrade", async () => (await stage.RunQuietlyAsync($"{On} kapell cluster list")).Says(" next "));
        stage.Check((await stage.InsistAsync($"{Guest} get deployments")).Says("web"),
            "so does the new version", "새 버전도 마찬가지다");
        await stage.RunQuietlyAsync($"{On} kapell cluster delete guest --purge");
    }

    public static async Task NodesAsync(Stage stage)
    {
        const string Count = $"{OnSimulated} sh -c 'kubectl get nodes -l kapell.io/simulated=true | grep -cw Ready'";
        async Task<int> KeysAsync() =>
            (await stage.InsistAsync($"{OnSimulated} etcdctl get /registry/ --prefix --keys-only")).Output.Split("\n/").Length;
        int before = await KeysAsync();
        long began = stage.Time.GetTimestamp();
        using SecondTerminal fleet = await stage.BeginAsync(
            $"{OnSimulated} sh -c 'kapell simulated-nodes --kubeconfig=\"$KUBECONFIG\" --nodes={Nodes}'");
        await stage.InsistAsync(Count, static ran => ran.Output.Trim() == $"{Nodes}");
        string seconds = stage.SecondsSince(began);
        stage.Note($"{Nodes} nodes are ready after {seconds} s", $"{seconds}초 뒤에 노드 {Nodes}대가 준비되었다");
        int after = await KeysAsync();
        stage.Check(after >= before + Nodes, $"etcd has grown from {before} to {after} keys: a node is a Node, and soon a Lease",
            $"etcd의 키가 {before}개에서 {after}개로 늘었다. 노드마다 Node가 생기고 곧 Lease 객체도 생긴다");
    }

    /// <summary>Fills the hosted cluster until the manager has raised its pod's memory request.</summary>
    private static async Task GrowAsync(Stage stage)
    {
        const int RoundsMax = 3; // 72 MB, which its store has room for
        const string Request = $"{On} kubectl get pods -l kapell.io/cluster=guest -o jsonpath={{.items[0].spec..requests.memory}}";
        const string Fill = $"{On} sh -c 'for i in $(seq 24); do head -c 750000 /dev/urandom | "
            + "kubectl --kubeconfig=/tmp/guest.yaml create configmap load --append-hash --from-file=/dev/stdin >/dev/null || exit; done'";
        string before = (await stage.InsistAsync(Request)).Output.Trim(), after = before;
        int rounds = 0;
        await stage.UntilAsync("requests", async () =>
        {
            if (rounds++ < RoundsMax)
            {
                await stage.RunAsync(Fill);
            }

            after = (await stage.RunQuietlyAsync(Request)).Output.Trim();
            return Quantity.TryParse(after, out Quantity raised) && raised.Value > Quantity.Parse(before).Value;
        });
        await stage.InsistAsync($"{On} kubectl get events --field-selector=reason=Resized");
        stage.Note($"with more data, the control plane's memory request has grown from {before} to {after}",
            $"데이터가 늘자 컨트롤 플레인의 메모리 요청이 커졌다: {before} → {after}");
    }
}

using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Moving;

/// <summary>Moves a cluster of upstream's programs to Kapell on the same machine, with real containers.</summary>
[Trait(Suite.Name, Suite.Slow)]
public sealed class UpstreamMigrationTests
{
    private const string Kit = "/run/lab/images/kit", Data = "/var/lib/kapell/new", OldVolume = "/var/lib/kapell/old-volume";
    private const string OldKubeconfig = "/etc/kubernetes/super-admin.conf";
    private const string Migrate = $"kapell migrate --from {OldKubeconfig} --data-dir {Data}";
    private const string Helm = $"HOME=/tmp {Kit}/helm";
    private const string Sql = "kubectl -n shop exec db-0 -- /usr/lib/postgresql/15/bin/psql -h /tmp -U shop -d postgres -Atc";
    private const string Address = "kubectl -n shop get service sql -o jsonpath='{.spec.clusterIP} {.spec.ports[0].nodePort}'";
    private const string Page = "kubectl -n shop get configmap hello-board -o jsonpath='{.data}'";

    // As k3s' provisioner leaves it.
    private const string Storage = $$$"""
        apiVersion: storage.k8s.io/v1
        kind: StorageClass
        metadata: {name: local-path, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
        provisioner: rancher.io/local-path
        ---
        apiVersion: v1
        kind: PersistentVolume
        metadata: {name: pvc-1, annotations: {pv.kubernetes.io/provisioned-by: rancher.io/local-path}}
        spec:
          storageClassName: local-path
          capacity: {storage: 1Gi}
          accessModes: [ReadWriteOnce]
          persistentVolumeReclaimPolicy: Delete
          local: {path: {{{OldVolume}}}}
          nodeAffinity:
            required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [server]}]}]}
        """;

    private const string AsReader = """
        kubectl create clusterrole reader --verb=get,list --resource='*.*' && kubectl create serviceaccount reader &&
        kubectl create clusterrolebinding reader --clusterrole=reader --serviceaccount=default:reader &&
        kubectl --kubeconfig /tmp/reader config set-credentials reader --token="$(kubectl create token reader)" &&
        kubectl --kubeconfig /tmp/reader config set-context --current --user=reader
        """;

    private const string OddFiles = """
        mkdir odd; cd odd; echo a >'back\slash'; echo b >"$(printf 'line\nbreak\377')"; echo c >$(printf %0200d 1)
        ln 'back\slash' hard; ln -s /nowhere soft; mkfifo pipe; chown 100000:100001 hard; chmod 4750 hard; truncate -s 60M sparse
        """;

    [Fact(Explicit = true)]
    public async Task Helm_releases_an_operator_and_PostgreSQL_move_and_no_Job_runs_twice()
    {
        await using MachineLab lab = new();
        await lab.WithWeightAsync(3, lab.LabAsync("up", "--nodes=0", "--images", await GatherAsync()));
        Shell machine = lab.On("server");
        Shell old = lab.WithKubeconfig("server", OldKubeconfig), moved = lab.WithKubeconfig("server", $"{Data}/kubeconfig");
        await FillAsync(old);
        string address = await old.RunAsync(Address);

        await machine.RefusesAsync($"pvc-1: {OldVolume} on server[\\s\\S]*nothing was changed", $"echo n | {Migrate}");
        await old.RunAsync($"cp {OldKubeconfig} /tmp/reader; {AsReader}");
        await machine.RefusesAsync("forbidden[\\s\\S]*administrator's kubeconfig", $"{Migrate} --yes --from /tmp/reader");
        await machine.SaysAsync("copying the volume", // The first run is killed there.
            $"{Migrate} --yes >/tmp/said & until grep copying /tmp/said; do kill -0 $! || exit; sleep 0.2; done; kill -9 $! || true");
        await machine.SaysAsync("kapell up --detach --service-cidr 10.43.0.0/16", $"{Migrate} --yes; [ $? = 3 ]");
        await old.RefusesAsync("not found", "kubectl -n shop get pod db-0");
        await old.SaysAsync("^1 Bound$", "kubectl -n shop get sts,pvc -o jsonpath='{.items[0].spec.replicas} {.items[1].status.phase}'");
        Assert.Equal("", await machine.RunAsync($"rsync -aHcniOJ --delete {OldVolume}/ {Data}/volumes/.receiving-migration/pvc-1/"));

        await machine.RunAsync($"{Kit}/old-cluster stop");
        await machine.RunAsync($"ln -s ../log {Data}/log; kapell up {MachineLab.StartFlags} --data-dir {Data} --service-cidr 10.43.0.0/16");
        await machine.RefusesAsync("The old cluster does not answer", $"echo n | {Migrate}");
        await machine.SaysAsync(@"moved and compared \d+ objects and 1 volume", $"{Migrate} --yes");
        TestContext.Current.TestOutputHelper?.WriteLine(await machine.RunAsync($"cat {Data}/migration/report.txt"));

        await RolledOutAsync(moved, "-n shop statefulset/db");
        await moved.UntilAsync(@"^1000\|500500$", $"{Sql} 'select count(*), sum(n) from orders'");
        Assert.Equal(address, await moved.RunAsync(Address));
        await RolledOutAsync(moved, "-n operators deployment/board-operator");
        await moved.UntilAsync("Ready", "kubectl -n shop get boards.v1.example.com hello -o jsonpath={.status.phase}");
        await moved.SaysAsync("REVISION: 2", $"{Helm} upgrade -n shop app {Kit}/app --set greeting=moved");
        await moved.UntilAsync("moved", Page);
        await moved.SaysAsync(@"^once .*1/1", "kubectl -n shop get job once");
        Assert.Equal("pod/db-0", (await moved.RunAsync("kubectl -n shop get pods -o name")).Trim());
        Assert.Equal("ran", (await moved.RunAsync("kubectl -n shop exec db-0 -- cat /data/runs")).Trim());
    }

    private static Task RolledOutAsync(Shell cluster, string workload) => cluster.UntilAsync($"kubectl rollout status {workload}");

    private static async Task FillAsync(Shell old)
    {
        await old.RunAsync($"{Kit}/old-cluster start");
        await old.RunAsync($"set -e; mkdir -m 777 {OldVolume}; cd {OldVolume}; {OddFiles}");
        await old.ApplyAsync(Storage);
        await old.RunAsync($"{Helm} install operator {Kit}/operator");
        await RolledOutAsync(old, "-n operators deployment/board-operator");
        await old.UntilAsync("""
            kubectl get validatingwebhookconfiguration board-operator &&
            echo '{"apiVersion":"example.com/v1","kind":"Board","metadata":{"name":"a"},"spec":{"text":"a"}}' | kubectl apply -f -
            """);
        await old.RunAsync($"{Helm} install -n shop --create-namespace app {Kit}/app");
        await RolledOutAsync(old, "-n shop statefulset/db");
        await old.UntilAsync($"{Sql} 'create table if not exists orders as select generate_series(1, 1000) n'");
        await old.RunAsync("kubectl -n shop wait job/once --for=condition=Complete --timeout=5m");
        await old.UntilAsync("hello", Page);
    }

    /// <summary>Links images, programs and charts into the one folder that a machine sees, wherever the checkout is.</summary>
    private static async Task<string> GatherAsync()
    {
        string helm = Checkout.PathOf("artifacts/helm/bin/helm"), folder = Checkout.PathOf("artifacts/moving");
        string board = Path.Combine(Programs.ImagesFolder, "docker.io_operators_board_1.tar");
        Programs.Upstream("kubelet");
        Programs.Require("rsync");
        Assert.SkipUnless(File.Exists(helm), "needs helm: install micromamba and run ./test slow");
        if (!File.Exists(board))
        {
            await Script.Named("operators", "--images").RunAsync();
        }

        await TestProcess.RunAsync("bash", "-ec", """
            cd "$0"; rm -rf "$1"; mkdir -p "$1/kit/operator/templates"
            link() { cp -lLf "$@" 2>/dev/null || cp -L --remove-destination "$@"; }
            link "$2"/{pause,busybox,nginx,docker.io_shop_db_1}.tar "$3" "$1"
            link "$4"/{etcd,kubeadm,kubelet,kube-{apiserver,controller-manager,scheduler}} "$5" "$1/kit"
            cp -r tests/cluster/Kapell.System.Tests/Moving/{old-cluster,app} tests/upstream/kubeadm.d/prepare "$1/kit"
            # An exec probe costs much CPU, and the slim image lacks the wrapper that this one calls.
            # Upstream applies fsGroup only if the Job has not mounted the volume first, and PostgreSQL refuses a later change.
            sed 's/exec: {[^}]*}/tcpSocket: {port: 5432}/; /fsGroup/d' examples/shop/chart/templates/db.yaml >"$1/kit/app/templates/db.yaml"
            cp examples/operators/python/operator.yaml "$1/kit/operator/templates"
            sed s/app/operator/ "$1/kit/app/Chart.yaml" >"$1/kit/operator/Chart.yaml"
            """, Checkout.PathOf("."), folder, await ShopImages.FolderAsync(), board, Programs.UpstreamFolder, helm);
        return folder;
    }
}

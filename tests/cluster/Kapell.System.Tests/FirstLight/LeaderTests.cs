using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.FirstLight;

/// <summary>The components as processes of their own, without a kubelet, with the certificates of a stopped cluster.</summary>
[Collection(Lanes.FirstLightOwnClusters)]
public sealed class LeaderTests() : FirstLightTest(shared: null)
{
    private const int Replicas = 120;
    private const string Election = "--leader-elect-lease-duration=15s --leader-elect-renew-deadline=12s --leader-elect-retry-period=500ms";

    private static readonly string[] Elected = ["controller-manager", "scheduler"];

    [Fact(Explicit = true)]
    public async Task No_pod_is_created_or_bound_twice_when_the_leaders_are_killed()
    {
        await Machine.RunAsync("kapell down --now");
        await StartApiServerAsync();
        await AddNodeAndCandidatesAsync("one");
        await UntilLeaderAsync("one");
        await AddNodeAndCandidatesAsync("two");
        await Api.CreateNamespaceAsync();

        HashSet<string> everSeen = [];
        Task allBound = Api.UntilListAsync(Resources.Pods, pods =>
        {
            everSeen.UnionWith(pods.Select(static pod => pod.Name));
            return pods.Count(static pod => pod.Spec.Has("nodeName")) == Replicas + 1;
        });
        await Kubectl.SaysAsync("created", $"create deployment many --image=nginx --replicas={Replicas}");
        await Api.UntilListAsync(Resources.Pods, static pods => pods.Count > 0);
        await Machine.RunAsync("kill -KILL $(cat /tmp/*-one.pid)");
        await UntilLeaderAsync("two");
        await Api.UntilAsync(Resources.Deployments, "many", static many => many.Status.Long("replicas") == Replicas);

        // One more pod shows that both successors have worked, however far the first leaders came.
        await Api.PatchAsync(Resources.Deployments, "many", $"spec: {{replicas: {Replicas + 1}}}");
        await allBound;
        Assert.Equal(Replicas + 1, everSeen.Count);
        IReadOnlyList<KubeObject> events = await Api.UntilListAsync(Resources.Events, static all => all.Any(IsBinding));
        Assert.Distinct(events.Where(IsBinding).Select(static binding => binding.Root.Get("involvedObject").Text("name")));

        static bool IsBinding(KubeObject happened) => happened.Root.Text("reason") == "Scheduled";
    }

    private async Task StartApiServerAsync()
    {
        const string Store = "https://127.0.0.1:2379";
        const string Peer = "https://127.0.0.1:2380";
        await StartAsync("store", $"""
            etcd --name=default --data-dir={Data}/second-store --listen-client-urls={Store} --advertise-client-urls={Store}
            --listen-peer-urls={Peer} --initial-advertise-peer-urls={Peer} --initial-cluster=default={Peer}
            --cert-file=etcd-server.crt --key-file=etcd-server.key --client-cert-auth --trusted-ca-file=etcd-ca.crt
            --peer-cert-file=etcd-server.crt --peer-key-file=etcd-server.key --peer-client-cert-auth --peer-trusted-ca-file=etcd-ca.crt
            """);
        await StartAsync("api", $"""
            apiserver --etcd-servers={Store} --etcd-cafile=etcd-ca.crt --etcd-certfile=apiserver-etcd-client.crt
            --etcd-keyfile=apiserver-etcd-client.key --advertise-address={NodeAddress} --tls-cert-file=apiserver.crt
            --tls-private-key-file=apiserver.key --client-ca-file=ca.crt --service-cluster-ip-range=10.96.0.0/12
            --service-account-issuer=https://kubernetes.default.svc.cluster.local --service-account-key-file=sa.pub
            --service-account-signing-key-file=sa.key --authorization-mode=Node,RBAC
            """);

        // The new store lacks the binding that kapell up makes for the administrator.
        Kubectl root = WithoutKubeconfig.With($"--client-certificate {Data}/pki/super-admin.crt --client-key {Data}/pki/super-admin.key");
        await root.UntilAsync("^ok$", "get --raw /readyz");
        await root.RunAsync("create clusterrolebinding administrator --clusterrole=cluster-admin --user=kubernetes-admin");
        await Kubectl.UntilAsync("^yes$", "auth can-i create pods");
    }

    private async Task AddNodeAndCandidatesAsync(string name)
    {
        await Cluster.CreateAsync($$"""
            apiVersion: v1
            kind: Node
            metadata: {name: {{name}} }
            status:
              capacity: {cpu: "100", memory: 100Gi, pods: "500"}
              conditions: [{type: Ready, status: "True", reason: KubeletReady, lastHeartbeatTime: "2026-01-01T00:00:00Z"}]
            """);

        // The nodes send no heartbeats.
        await StartAsync($"controller-manager-{name}", $"""
            controller-manager --kubeconfig={Data}/conf/controller-manager.kubeconfig --leader-elect-identity={name} {Election}
            --root-ca-file=ca.crt --use-service-account-credentials=true --node-monitor-grace-period=1h
            """);
        await StartAsync(
            $"scheduler-{name}", $"scheduler --kubeconfig={Data}/conf/scheduler.kubeconfig --leader-elect-identity={name} {Election}");
    }

    private async Task UntilLeaderAsync(string name)
    {
        ClusterApi system = new(Client, "kube-system");
        foreach (string component in Elected)
        {
            await system.UntilAsync(Resources.Leases, $"kube-{component}", lease => lease.Spec.Text("holderIdentity") == name);
        }
    }

    /// <summary>Starts a process that ends with the lab.</summary>
    private Task<string> StartAsync(string name, string arguments) => Machine.RunAsync(
        $"cd {Data}/pki; kapell {arguments.ReplaceLineEndings(" ")} >{Data}/log/{name}.log 2>&1 & echo $! >/tmp/{name}.pid");
}

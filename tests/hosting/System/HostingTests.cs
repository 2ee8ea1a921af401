using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Hosting;

/// <summary>Hosted clusters in real containers. The tests share the cluster <c>shop</c>; each names the steps that it needs.</summary>
[Trait(Suite.Name, Suite.Slow)]
[TestMethodOrderer(typeof(SourceOrder))]
public sealed class HostingTests(SharedLab shared) : IClassFixture<SharedLab>
{
    private const string Curl = "curl -sfm 9 --noproxy '*'";
    private const string VisitIngress = $"{Curl} -H 'Host: shop.test' http://127.0.0.1:7443/hosts";
    private const string Sql = "kubectl exec db-0 -- /usr/lib/postgresql/15/bin/psql -h /tmp -U shop postgres -Atc";
    private const string Database = """
        apiVersion: apps/v1
        kind: StatefulSet
        metadata: {name: db}
        spec:
          selector: {matchLabels: {app: db}}
          template:
            metadata: {labels: {app: db}}
            spec:
              containers:
              - name: postgres
                image: shop/db:1
                volumeMounts: [{name: data, mountPath: /data}]
                command:
                - sh
                - -c
                - |
                  PATH=/usr/lib/postgresql/15/bin:$PATH
                  [ -s /data/pg/PG_VERSION ] || initdb -D /data/pg -U shop -A trust --no-sync
                  exec postgres -D /data/pg -c unix_socket_directories=/tmp
          volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
        """;

    [Fact(Explicit = true)]
    public Task A_sleeping_cluster_has_no_pod_and_a_request_wakes_it() => RunAsync(static async lab =>
    {
        await lab.OnceAsync(CreateShopAsync);
        HostedCluster shop = lab.Cluster("shop");
        await shop.RunAsync("sleep");
        await lab.Server.UntilNoneAsync("pods -l kapell.io/cluster=shop");
        Assert.Equal("Sleeping", (await shop.RowAsync()).Phase);
        await shop.Inside.UntilObjectsAsync("secrets", static secrets => secrets is [{ Name: "first" }]);
    });

    [Fact(Explicit = true)]
    public Task A_fork_has_its_own_CA_and_its_own_copy_of_the_Secrets() => RunAsync(static async lab =>
    {
        const string Authority = "kubectl config view --raw -ojsonpath={..certificate-authority-data}";
        await lab.OnceAsync(CreateShopAsync);
        HostedCluster shop = lab.Cluster("shop");
        HostedCluster fork = await shop.ForkAsync("fork");
        Assert.NotEqual(await shop.Inside.RunAsync(Authority), await fork.Inside.RunAsync(Authority));
        KubeObject secret = await fork.Inside.ObjectAsync("secret first");
        Assert.Equal("b"u8, secret.Root.Get("data", "a").GetBytesFromBase64());

        await fork.Inside.RunAsync("kubectl delete secret first");
        await fork.PurgeAsync();
        Assert.Equal(["first"], await shop.Inside.NamesAsync("secrets"));
    });

    [Fact(Explicit = true)]
    public Task A_purged_cluster_returns_from_a_backup_of_its_namespace() => RunAsync(static async lab =>
    {
        const string Restore = "KAPELL_RECOVERY_PHRASE=$(cat /var/lib/kapell/pki/recovery-phrase) kapell restore /tmp/all.backup";
        await lab.OnceAsync(CreateShopAsync);
        HostedCluster shop = lab.Cluster("shop");
        await shop.RunAsync("sleep");
        await lab.Server.UntilObjectsAsync("pv", static volumes => volumes.Length == 1); // a purged fork's volume outlives its claim
        await lab.Server.RunAsync("kapell backup save /tmp/all.backup --backup-volumes");
        await shop.RunAsync("delete", "--purge");
        await lab.Server.UntilNoneAsync("pv,secrets,networkpolicies");

        await lab.Server.RunAsync($"{Restore} --only default");
        await shop.Inside.UntilObjectsAsync("secrets", static secrets => secrets is [{ Name: "first" }]);
        await lab.Server.RunAsync($"{Restore} --copy --data-dir /tmp/second && grep hosting-image /tmp/second/conf/up.json");
    });

    [Fact(Explicit = true)]
    public Task A_deleted_cluster_is_restored_with_its_last_write() => RunAsync(RestoreShopAsync);

    [Fact(Explicit = true)]
    public Task A_node_pod_needs_the_namespaces_label_and_then_runs_a_pod() => RunAsync(RunGuestAsync);

    [Fact(Explicit = true)]
    public Task An_Ingress_and_a_load_balancer_expose_a_pod() => RunAsync(ExposeGuestAsync);

    [Fact(Explicit = true)]
    public Task No_pod_of_a_tenant_reaches_a_Service_of_the_managing_cluster() => RunAsync(static async lab =>
    {
        await lab.OnceAsync(RunGuestAsync);
        await lab.Server.RunAsync("kubectl run web --image nginx --image-pull-policy IfNotPresent --port 80 --expose");
        string service = (await lab.Server.ObjectAsync("service web")).Spec.Text("clusterIP");
        await lab.Server.UntilAsync($"curl -sm 3 --noproxy '*' {service}");
        string[] pods = await lab.Server.NamesAsync("pods -l kapell.io/cluster=shop");
        Assert.Equal(2, pods.Length);
        await Task.WhenAll(pods.Select(pod =>
            lab.Server.RefusesAsync("code 124", $"kubectl exec {pod} -- timeout 2 bash -c 'exec 3<>/dev/tcp/{service}/80'")));
    });

    [Fact(Explicit = true)]
    public Task A_site_serves_through_a_rotation_and_a_crash_of_the_manager() => RunAsync(static async lab =>
    {
        await lab.OnceAsync(ExposeGuestAsync);
        HostedCluster shop = lab.Cluster("shop");
        await shop.Inside.RunAsync($"kubectl expose pod guest --name echo --port {Visitors.EchoPort}");
        await shop.Inside.RunAsync($"kubectl create ingress echo --rule 'shop.test/echo=echo:{Visitors.EchoPort}'");

        // Each request costs a tunnel and a process of httpd, so there are fewer than in SiteTests.
        await using Visitors visitors = await Visitors.StartAsync(lab.Server, new Uri("http://shop.test:7443/hosts"), perSecond: 5);
        await shop.RunAsync("rotate");
        await shop.Inside.RefusesAsync("revoked|logged in", "kubectl get secrets");
        await shop.LogInAsync();
        await visitors.AssertServedAsync(10);

        await lab.Machines.SignalAsync("server", "KILL");
        await visitors.AssertServedAsync(10);
        Assert.Equal(["first", "last"], await shop.Inside.NamesAsync("secrets"));
        await lab.Server.RunAsync($"kapell up {MachineLab.StartFlags}");
        await visitors.AssertServedAsync(20);
    });

    [Fact(Explicit = true)]
    public Task A_database_runs_on_a_node_pod() => RunAsync(StartDatabaseAsync);

    [Fact(Explicit = true)]
    public Task A_cluster_grows_to_three_replicas_is_upgraded_and_shrinks() => RunAsync(static async lab =>
    {
        await lab.OnceAsync(RunGuestAsync);
        HostedCluster shop = lab.Cluster("shop");
        await lab.AddVersionAsync("test2");
        lab.Machines.SetWeight(processes: 4); // with the share of one, the replicas miss each other's heartbeats
        await shop.PatchAsync("replicas: 3");
        await lab.Server.UntilAsync(@"^shop +Ready +test +\S+ +Degraded: 3 replicas share", "kapell cluster list");
        await shop.PatchAsync("version: test2");
        await shop.UntilAsync(static row => row is { Version: "test2", HasThreeReplicas: true });
        await shop.PatchAsync("replicas: 1");
        await shop.UntilAsync(static row => row is { Version: "test2", IsHealthy: true });
        lab.Machines.SetWeight(processes: 1);

        // A node pod may get the address of a former replica, and needs a certificate for it.
        string served = await shop.Inside.RunAsync("kubectl get configmap kapell-apiserver-names --namespace kube-system -o yaml");
        Assert.DoesNotContain("10.244.", served, StringComparison.Ordinal);
        await shop.Inside.UntilObjectsAsync("secrets", static secrets => secrets is [{ Name: "first" }, { Name: "last" }]);
        await shop.Inside.UntilAsync("^greeting$", "kubectl logs guest");
    });

    [Fact(Explicit = true)]
    public Task The_rows_survive_a_sleep_and_the_loss_of_the_node_pod() => RunAsync(static async lab =>
    {
        await lab.OnceAsync(StartDatabaseAsync);
        await lab.Cluster("shop").SleepAndWakeAsync();
        KubeObject node = await lab.Server.ObjectAsync("pods -l kapell.io/node-pod");
        await lab.Server.RunAsync($"kubectl delete pod {node.Name}");
        await HasRowsAsync(lab.Cluster("shop"));
    });

    [Fact(Explicit = true)]
    public Task A_fork_with_volumes_has_the_rows() => RunAsync(static async lab =>
    {
        await lab.OnceAsync(BackUpStoppedDatabaseAsync);
        await ResumeDatabaseAsync(await lab.Cluster("shop").ForkAsync("copy", "--with-volumes"));
    });

    [Fact(Explicit = true)]
    public Task The_rows_and_the_site_return_after_the_loss_of_the_managing_cluster() => RunAsync(static async lab =>
    {
        await lab.OnceAsync(BackUpStoppedDatabaseAsync);
        HostedCluster shop = lab.Cluster("shop");
        string version = (await shop.RowAsync()).Version;
        string phrase = await lab.Server.RunAsync("cat /var/lib/kapell/pki/recovery-phrase");
        await lab.Server.RunAsync(MachineLab.Wipe);
        await lab.Server.RunAsync($"kapell up {MachineLab.StartFlags} {HostingLab.Flags}");
        await HostingLab.PullImageAsync(lab.Machines, "server");
        await lab.AddVersionAsync("test2");

        await lab.Server.RunAsync("echo \"$1\" | kapell restore /tmp/last.backup --hosted", phrase);
        Assert.Equal(["shop"], await lab.Server.NamesAsync("clusters -l team=a"));
        await ResumeDatabaseAsync(shop);
        await lab.Server.UntilAsync("guest", VisitIngress);
        await shop.UntilAsync(row => row.IsHealthy && row.Version == version);
    });

    [Fact(Explicit = true)]
    public Task The_rows_return_from_the_bucket_as_of_the_last_sleep() => RunAsync(static async lab =>
    {
        LabBucket.SkipIfMissing();
        await lab.OnceAsync(StartDatabaseAsync);
        await lab.OnceAsync(LabBucket.StartAsync);
        await lab.Server.RunAsync(LabBucket.Allow);
        HostedCluster shop = lab.Cluster("shop");
        await shop.PatchAsync($"backup: {{bucket: '{LabBucket.Bucket}/shop', secret: s3}}");
        await Wait.ForAsync(() => lab.Server.TryAsync($"ls -d {LabBucket.Folder}/shop/shop-*-volumes-*/snapshots/*"),
            static listed => listed.ExitCode == 0, within: 3 * Wait.Deadline);
        await shop.Inside.UntilAsync($"{Sql} 'create table if not exists late as values (3)'");
        await shop.SleepAndWakeAsync();

        await LabBucket.PurgeAndRestoreAsync(lab, "shop");
        await shop.Inside.UntilAsync("files-since", "kubectl get pv -o yaml");
        await HasRowsAsync(shop);
        await shop.Inside.SaysAsync("^3$", $"{Sql} 'table late'");
        await shop.UntilAsync(static row => row.IsHealthy);
    });

    [Fact(Explicit = true)]
    public Task A_purge_also_deletes_the_node_pod_and_its_claim() => RunAsync(static async lab =>
    {
        await lab.OnceAsync(StartDatabaseAsync);
        await lab.Cluster("shop").PurgeAsync();
    });

    private static async Task CreateShopAsync(HostingLab lab)
    {
        HostedCluster shop = await lab.Cluster("shop").CreateAsync();
        await shop.Inside.RunAsync("kubectl create secret generic first --from-literal a=b");
    }

    private static async Task RestoreShopAsync(HostingLab lab)
    {
        await lab.OnceAsync(CreateShopAsync);
        HostedCluster shop = lab.Cluster("shop");
        await shop.Inside.RunAsync("kubectl create secret generic last");
        await shop.PatchAsync("expose: true"); // the restore must keep it
        await shop.RunAsync("sleep");
        await shop.RunAsync("delete");
        Assert.Equal("Deleted", (await shop.RowAsync()).Phase);
        await shop.RunAsync("restore", "--nodes 1 --node-kind pods");
        Assert.Equal(["first", "last"], await shop.Inside.NamesAsync("secrets"));
    }

    private static async Task RunGuestAsync(HostingLab lab)
    {
        await lab.OnceAsync(RestoreShopAsync);
        HostedCluster shop = lab.Cluster("shop");
        await shop.UntilAsync(static row => row.Is("Ready", "need the namespace's label"));
        Assert.Empty(await lab.Server.ObjectsAsync("pods -l kapell.io/node-pod"));

        await lab.Server.RunAsync("kubectl label namespace default kapell.io/node-pods=allowed");
        await shop.Inside.UntilAsync("kubectl get serviceaccount default");
        await shop.Inside.RunAsync("kubectl run guest --image busybox --image-pull-policy IfNotPresent -- sh -c \"$1\"",
            $"echo greeting; httpd -h /etc; {Visitors.EchoServer}");
        await shop.Inside.RunAsync("kubectl wait pod/guest --for=condition=Ready --timeout=5m");
        await shop.Inside.UntilAsync("^greeting$", "kubectl logs guest");
        await shop.Inside.UntilAsync("^HOSTNAME=guest$", "kubectl exec guest -- env");
    }

    private static async Task ExposeGuestAsync(HostingLab lab)
    {
        await lab.OnceAsync(RunGuestAsync);
        Shell shop = lab.Cluster("shop").Inside;
        await lab.Server.RunAsync("kubectl annotate namespace default kapell.io/expose=shop=shop.test,shop=20000");
        await shop.RunAsync("kubectl expose pod guest --type LoadBalancer --port 20000 --target-port 80");
        await shop.RunAsync("kubectl create ingress guest --rule 'shop.test/*=guest:20000'");
        await lab.Server.UntilAsync("guest", VisitIngress);
        await lab.Server.UntilAsync("guest", $"{Curl} http://127.0.0.1:20000/hosts");
    }

    private static async Task StartDatabaseAsync(HostingLab lab)
    {
        await lab.OnceAsync(RunGuestAsync);
        HostedCluster shop = lab.Cluster("shop");
        await shop.Inside.ApplyAsync(Database);
        await shop.Inside.UntilAsync($"{Sql} 'create table if not exists orders (item) as values (1), (2)'");
        await HasRowsAsync(shop);
    }

    /// <summary>The manual advises to stop a database for a consistent copy.</summary>
    private static async Task BackUpStoppedDatabaseAsync(HostingLab lab)
    {
        await lab.OnceAsync(ExposeGuestAsync);
        await lab.OnceAsync(StartDatabaseAsync);
        Shell shop = lab.Cluster("shop").Inside;
        await shop.RunAsync("kubectl scale statefulset db --replicas 0");
        await shop.UntilNoneAsync("pods -l app=db");
        await lab.Server.RunAsync("kubectl label cluster shop team=a && kapell backup save /tmp/last.backup --backup-volumes");
    }

    private static async Task ResumeDatabaseAsync(HostedCluster cluster)
    {
        await cluster.Inside.UntilAsync("kubectl scale statefulset db --replicas 1");
        await HasRowsAsync(cluster);
    }

    private static Task HasRowsAsync(HostedCluster cluster) =>
        cluster.Inside.UntilAsync(@"^\{1,2\}$", $"{Sql} 'select array_agg(item order by item) from orders'");

    private Task RunAsync(Func<HostingLab, Task> test) =>
        shared.RunAsync(static () => new HostingLab(withPostgres: true), lab => lab.OnceAsync(test));
}

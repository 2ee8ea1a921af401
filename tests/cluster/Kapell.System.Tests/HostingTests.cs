using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

/// <summary>Hosted clusters in real containers. <c>tests/system/hosting</c> is the long form.</summary>
[Trait(Suite.Name, Suite.Slow)]
[Collection(Lanes.MoreClusters)]
public sealed class HostingTests
{
    private const string InShop = "kubectl --kubeconfig /tmp/shop.yaml";
    private const string InCopy = "kubectl --kubeconfig /tmp/copy.yaml";
    private const string TagSecondVersion = $"ctr -a /run/kapell/*/containerd.sock -n k8s.io images tag {NodeImage.Name} {NodeImage.Name}2";
    private const string Sql = "exec db-0 -- /usr/lib/postgresql/15/bin/psql -h /tmp -U shop postgres -Atc";
    private const string Rows = $"{Sql} 'select array_agg(item order by item) from orders'";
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
    public Task A_hosted_cluster_sleeps_wakes_is_forked_is_restored_and_runs_a_pod() => HostingLab.RunAsync(async lab =>
    {
        await lab.RunAsync("kapell cluster create shop && kapell cluster kubeconfig shop >/tmp/shop.yaml");
        await lab.RunAsync($"{InShop} create secret generic first");
        await SleepsAndWakesAsync(lab);
        await IsForkedAsync(lab);
        await ReturnsFromABackupOfItsNamespaceAsync(lab);
        await IsRestoredAsync(lab);
        await RunsAPodOnANodePodAsync(lab);
        await ExposesAndFencesThePodAsync(lab);
        await ServesThroughARotationAndACrashAsync(lab);
        await StartsADatabaseAsync(lab);
        await GetsReplicasAndAnUpgradeAsync(lab);
        await KeepsTheRowsThroughASleepAndWithoutItsNodePodAsync(lab);
        await HasTheRowsInAForkAndAfterTheLossOfTheManagingClusterAsync(lab);

        await lab.RunAsync("kapell cluster delete shop --purge");
        await lab.UntilAsync("No resources found", "kubectl get pods,pvc,secrets -l kapell.io/cluster");
    }, withPostgres: true);

    private static async Task StartsADatabaseAsync(MachineLab lab)
    {
        await lab.RunAsync($"printf '%s' \"$1\" | {InShop} apply -f -", Database);
        await lab.UntilAsync("{1,2}", $"{InShop} {Sql} 'create table if not exists orders (item) as values (1), (2)' && {InShop} {Rows}");
    }

    private static async Task KeepsTheRowsThroughASleepAndWithoutItsNodePodAsync(MachineLab lab)
    {
        // The node wakes the cluster at once, which kapell cluster sleep would report as a failure.
        string volume = await lab.RunAsync("kubectl get cluster shop -ojsonpath={.status.volume}");
        string pod = await lab.RunAsync("kubectl get pod $1 -ojsonpath={.metadata.uid}", volume);
        await lab.RunAsync("kubectl annotate cluster shop --overwrite kapell.io/sleep=again");
        await lab.On("server").UntilAsync($"all=$(kubectl get pods -ojsonpath={{..uid}}) && ! echo $all | grep -q {pod}");
        await lab.RunAsync("kubectl delete pod -l kapell.io/node-pod");
        await lab.UntilAsync("{1,2}", $"{InShop} {Rows}");
    }

    private static async Task HasTheRowsInAForkAndAfterTheLossOfTheManagingClusterAsync(MachineLab lab)
    {
        // As the manual advises for a consistent copy, the database is stopped.
        await lab.RunAsync($"{InShop} scale statefulset db --replicas 0");
        await lab.UntilAsync("No resources found", $"{InShop} get pods -l app=db");
        await lab.RunAsync("kubectl label cluster shop team=a && kapell backup save /tmp/last.backup --backup-volumes");
        await lab.RunAsync("kapell cluster fork shop copy --with-volumes && kapell cluster kubeconfig copy >/tmp/copy.yaml");
        await lab.UntilAsync("scaled", $"{InCopy} scale statefulset db --replicas 1");
        await lab.UntilAsync("{1,2}", $"{InCopy} {Rows}");

        string phrase = await lab.RunAsync("cat /var/lib/kapell/pki/recovery-phrase");
        await lab.RunAsync(MachineLab.Wipe);
        await lab.RunAsync($"kapell up {MachineLab.StartFlags} {HostingLab.Flags}");
        await HostingLab.PullImageAsync(lab, "server");
        await lab.RunAsync(TagSecondVersion);
        await lab.RunAsync("echo \"$1\" | kapell restore /tmp/last.backup --hosted", phrase);
        Assert.Equal("cluster.kapell.io/shop\n", await lab.RunAsync("kubectl get clusters -l team=a -oname"));
        await lab.UntilAsync("scaled", $"{InShop} scale statefulset db --replicas 1");
        await lab.UntilAsync("{1,2}", $"{InShop} {Rows}");
        await lab.UntilAsync("guest", "curl -sfm 9 --noproxy '*' -H 'Host: shop.test' http://127.0.0.1:7443/hosts");
        await lab.On("server").UntilAsync(@"^shop +Ready +test2 +\S+$", "kapell cluster list");
    }

    private static async Task SleepsAndWakesAsync(MachineLab lab)
    {
        await lab.RunAsync("kapell cluster sleep shop");
        await lab.UntilAsync("No resources found", "kubectl get pods -l kapell.io/cluster=shop");
        Assert.Matches("shop +Sleeping", await lab.RunAsync("kapell cluster list"));
        await lab.UntilAsync("secret/first", $"{InShop} get secrets -oname");
    }

    private static async Task IsForkedAsync(MachineLab lab)
    {
        const string Authority = "config view --raw -ojsonpath={..certificate-authority-data}";
        await lab.RunAsync("kapell cluster fork shop copy && kapell cluster kubeconfig copy >/tmp/copy.yaml");
        Assert.NotEqual(await lab.RunAsync($"{InShop} {Authority}"), await lab.RunAsync($"{InCopy} {Authority}"));
        await lab.RunAsync($"{InCopy} delete secret first");
        await lab.RunAsync("kapell cluster delete copy --purge");
        await lab.UntilAsync("No resources found", "kubectl get pods,pvc,secrets -l kapell.io/cluster=copy");
        Assert.Equal("secret/first\n", await lab.RunAsync($"{InShop} get secrets -oname"));
    }

    private static async Task ReturnsFromABackupOfItsNamespaceAsync(MachineLab lab)
    {
        const string Restore = "KAPELL_RECOVERY_PHRASE=$(cat /var/lib/kapell/pki/recovery-phrase) kapell restore /tmp/all.backup";
        await lab.RunAsync("kapell cluster sleep shop && kapell backup save /tmp/all.backup --backup-volumes");
        await lab.RunAsync("kapell cluster delete shop --purge");
        await lab.UntilAsync("No resources found", "kubectl get pv,secrets,networkpolicies");
        await lab.RunAsync($"{Restore} --only default");
        await lab.UntilAsync("secret/first", $"{InShop} get secrets -oname");
        await lab.RunAsync($"{Restore} --copy --data-dir /tmp/second && grep hosting-image /tmp/second/conf/up.json");
    }

    private static async Task ExposesAndFencesThePodAsync(MachineLab lab)
    {
        await lab.RunAsync("kubectl annotate namespace default kapell.io/expose=shop=shop.test,shop=20000");
        await lab.RunAsync($"{InShop} expose pod guest --type LoadBalancer --port 20000 --target-port 80");
        await lab.RunAsync($"{InShop} create ingress guest --rule 'shop.test/*=guest:20000'");
        await lab.UntilAsync("guest", "curl -sfm 9 --noproxy '*' -H 'Host: shop.test' http://127.0.0.1:7443/hosts");
        await lab.UntilAsync("guest", "curl -sfm 9 --noproxy '*' http://127.0.0.1:20000/hosts");

        await lab.RunAsync("kubectl run web --image nginx --image-pull-policy IfNotPresent --port 80 --expose");
        string service = await lab.RunAsync("kubectl get service web -ojsonpath={.spec.clusterIP}");
        await lab.On("server").UntilAsync($"curl -sm 3 --noproxy '*' {service}");
        foreach (string pod in (await lab.RunAsync("kubectl get pods -l kapell.io/cluster=shop -oname")).Trim().Split('\n'))
        {
            await lab.On("server").RefusesAsync("code 124", $"kubectl exec {pod} -- timeout 2 bash -c 'exec 3<>/dev/tcp/{service}/80'");
        }
    }

    private static async Task ServesThroughARotationAndACrashAsync(MachineLab lab)
    {
        await lab.RunAsync($"{InShop} expose pod guest --name echo --port {Visitors.EchoPort}");
        await lab.RunAsync($"{InShop} create ingress echo --rule 'shop.test/echo=echo:{Visitors.EchoPort}'");

        // Each request costs a tunnel and a process of httpd, so there are fewer than in SiteTests.
        await using Visitors visitors = await Visitors.StartAsync(lab.On("server"), new Uri("http://shop.test:7443/hosts"), perSecond: 5);
        await lab.RunAsync("kapell cluster rotate shop");
        await lab.On("server").RefusesAsync("revoked|logged in", $"{InShop} get secrets");
        await lab.RunAsync("kapell cluster kubeconfig shop >/tmp/shop.yaml");
        await visitors.AssertServedAsync(10);

        await lab.SignalAsync("server", "KILL");
        await visitors.AssertServedAsync(10);
        await lab.RunAsync($"{InShop} get secrets");
        await lab.RunAsync($"kapell up {MachineLab.StartFlags}");
        await visitors.AssertServedAsync(20);
    }

    private static async Task GetsReplicasAndAnUpgradeAsync(MachineLab lab)
    {
        await lab.RunAsync(TagSecondVersion);
        (string Edit, string Row)[] changes =
            [("replicas: 3", @"test +\S+ +Degraded: 3 replicas share"), ("version: test2", @"test2 +\S+ +Degraded: 3 replicas"),
                ("replicas: 1", @"test2 +\S+$")];
        foreach ((string edit, string row) in changes)
        {
            await lab.RunAsync($"kubectl patch cluster shop --type merge -p 'spec: {{{edit}}}'");
            await lab.On("server").UntilAsync($"^shop +Ready +{row}", "sleep 1; kapell cluster list");
        }

        await lab.UntilAsync("secret/first\nsecret/last", $"{InShop} get secrets -oname");
        await lab.UntilAsync("greeting", $"{InShop} logs guest");
    }

    private static async Task IsRestoredAsync(MachineLab lab)
    {
        await lab.RunAsync($"{InShop} create secret generic last");
        await lab.RunAsync("kubectl patch cluster shop --type merge -p 'spec: {expose: true}' && kapell cluster sleep shop");
        await lab.RunAsync("kapell cluster delete shop");
        Assert.Matches("shop +Deleted", await lab.RunAsync("kapell cluster list"));
        await lab.RunAsync("kapell cluster restore shop --nodes 1 --node-kind pods");
        Assert.Equal("secret/first\nsecret/last\n", await lab.RunAsync($"{InShop} get secrets -oname"));
    }

    private static async Task RunsAPodOnANodePodAsync(MachineLab lab)
    {
        await lab.UntilAsync("need the namespace's label", "kapell cluster list");
        Assert.Empty(await lab.RunAsync("kubectl get pods -l kapell.io/node-pod -oname"));
        await lab.RunAsync("kubectl label namespace default kapell.io/node-pods=allowed");
        await lab.RunAsync($"{InShop} run guest --image busybox --image-pull-policy IfNotPresent -- sh -c \"$1\"",
            $"echo greeting; httpd -h /etc; {Visitors.EchoServer}");
        await lab.RunAsync($"{InShop} wait pod/guest --for=condition=Ready --timeout=5m");
        await lab.UntilAsync("greeting", $"{InShop} logs guest");
        await lab.UntilAsync("HOSTNAME=guest", $"{InShop} exec guest -- env");
    }
}

using System.Diagnostics;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>Hosted clusters under load and in disasters, with real containers.</summary>
[Trait(Suite.Name, Suite.Soak)]
[Collection(Lanes.Alone)]
public sealed class HostingSoakTests
{
    private const string Hosting = HostingLab.Flags, Inside = "kubectl --kubeconfig /tmp/shop.yaml";
    private static readonly TimeSpan LoadMax = TimeSpan.FromMinutes(30);

    [Fact(Explicit = true)]
    public Task A_cluster_returns_from_its_bucket_on_a_new_managing_cluster() => HostingLab.RunAsync(async lab =>
    {
        const string Bucket = "http://127.0.0.1:9000/backups/shop", Id = "kapell", Password = "only-for-this-test";
        const string Allow = "kubectl annotate namespace default kapell.io/egress=127.0.0.1:9000";
        string program = Programs.OnPath("minio") ?? Checkout.PathOf("artifacts/minio/bin/minio");
        Assert.SkipUnless(File.Exists(program), "needs minio");
        await using TestProcess minio = lab.On("server").Start($"mkdir -p /tmp/minio/backups; MINIO_UPDATE=off MINIO_BROWSER=off "
            + $"MINIO_ROOT_USER={Id} MINIO_ROOT_PASSWORD={Password} {program} server --address 127.0.0.1:9000 -S /tmp/certs /tmp/minio");
        await lab.On("server").UntilAsync("curl -sfm 5 --noproxy '*' http://127.0.0.1:9000/minio/health/cluster");
        await lab.RunAsync(Allow);
        await lab.RunAsync($"kubectl create secret generic s3 --from-literal=AWS_ACCESS_KEY_ID={Id} "
            + $"--from-literal=AWS_SECRET_ACCESS_KEY={Password}");
        await CreateAsync(lab.On("server"), $"memory: 700Mi, backup: {{bucket: '{Bucket}', secret: s3}}");
        await lab.RunAsync($"{Inside} create secret generic last && kapell cluster sleep shop");
        string phrase = await lab.RunAsync("kubectl get secrets -ojsonpath={..KAPELL_PHRASE} | base64 -d");

        await lab.RunAsync($"kapell down --force --now && kapell up {MachineLab.StartFlags} {Hosting} --data-dir /var/lib/kapell/new");
        await lab.RunAsync("cp /var/lib/kapell/new/kubeconfig \"$KUBECONFIG\"");
        await HostingLab.PullImageAsync(lab, "server");
        string spec = await lab.RunAsync("export KAPELL_RECOVERY_PHRASE=\"$1\" "
            + $"AWS_ACCESS_KEY_ID={Id} AWS_SECRET_ACCESS_KEY={Password}; {Allow} && kapell cluster restore shop --from {Bucket} "
            + "&& kubectl get cluster shop -ojsonpath={.spec}", phrase);
        Assert.Contains("700Mi", spec, StringComparison.Ordinal);
        Assert.Equal("secret/last\n", await lab.RunAsync($"{Inside} get secrets -oname"));
    });

    [Fact(Explicit = true)]
    public Task A_cluster_grows_to_twenty_thousand_pods_and_three_replicas_and_shrinks_again() => HostingLab.RunAsync(async lab =>
    {
        Shell server = lab.On("server");
        Task UntilAsync(string condition) => Wait.ForAsync(
            () => server.RunAsync($"if {condition}; then echo yes; else sleep 5; kapell cluster list; fi"),
            static said => said == "yes\n", within: LoadMax, what: condition);

        // An emptied cluster needs at most 256Mi, and a request falls only when half of it would do.
        const string IsSmall = "kubectl get cluster shop -ojsonpath={.status.requests.memory} | grep -qxE '(64|128|192|256|320|384|448)Mi'";
        await CreateAsync(server, "memory: 4Gi, storageMax: 8Gi, nodeGroups: [{name: a, kind: Simulated, max: 250}]");
        await using TestProcess writer = StartWriter(server);

        await server.RunAsync($"{Inside} create deployment load --image nginx --replicas 20000");
        await UntilAsync($"{Inside} get deployment load | grep -q 20000/20000");
        await UntilAsync("! " + IsSmall);
        await server.RunAsync("kubectl patch cluster shop --type merge -p 'spec: {replicas: 3}'");
        await UntilAsync("kubectl get cluster shop -ojsonpath={..message} | grep -m 1 . | grep -q '^ *3 replicas share'");
        await server.UntilAsync($"{Inside} scale deployment load --replicas 0");
        await UntilAsync($"{Inside} get nodes 2>&1 | grep -q 'No resources'");
        await UntilAsync(IsSmall);
        await HasAllWritesAsync(server);
        string steps = await server.RunAsync("kubectl get events --field-selector involvedObject.kind=Cluster");
        TestContext.Current.TestOutputHelper?.WriteLine(steps);
    });

    [Fact(Explicit = true)]
    public async Task Three_replicas_answer_within_fifteen_seconds_of_the_loss_of_a_managing_server()
    {
        string[] servers = ["server1", "server2", "server3"];
        await using MachineLab lab = new();
        await lab.LabAsync("up", "--servers=3", "--nodes=0", "--images", await NodeImage.FolderAsync());
        string own = await lab.On("server1").RunAsync("kubectl get node server1 -ojsonpath={.status.addresses[0].address}");
        string shared = own[..own.LastIndexOf('.')] + ".200";
        foreach (string server in servers)
        {
            await lab.SignalAsync(server, "TERM");
            await lab.On(server).RunAsync($"kapell up {MachineLab.StartFlags} {Hosting} --virtual-ip {shared}");
        }

        await Task.WhenAll(servers.Select(server => HostingLab.PullImageAsync(lab, server)));
        await HostingLab.ExplainFailureAsync(lab, servers, () => LosesEachServerAsync(lab, servers));
    }

    private static async Task LosesEachServerAsync(MachineLab lab, string[] servers)
    {
        await CreateAsync(lab.On("server1"), "replicas: 3");
        foreach ((string victim, string witness) in servers.Zip([.. servers[1..], servers[0]]))
        {
            // Each server in turn, so the manager, the virtual IP and the active replica are each lost at least once.
            Shell client = lab.On(witness);
            await client.UntilAsync("^shop +Ready +test +[^ ]+$", "sleep 1; kapell cluster list");
            await client.UntilAsync($"kapell cluster kubeconfig shop >/tmp/shop.yaml && {Inside} get namespaces");
            await using TestProcess writer = StartWriter(client);
            await client.UntilAsync("test -s /tmp/acknowledged");
            await lab.LabAsync("kill", victim);
            Stopwatch outage = Stopwatch.StartNew();
            await client.RunAsync($"until {Inside} --request-timeout=2s get --raw /api/v1/namespaces; do sleep 0.2; done");
            TestContext.Current.TestOutputHelper?.WriteLine($"without {victim}, the cluster answered after {outage.Elapsed}");
            Assert.InRange(outage.Elapsed.TotalSeconds, 0, 15);
            await HasAllWritesAsync(client);
            await lab.LabAsync("start", victim);
            await client.RunAsync("kubectl wait nodes --all --for=condition=Ready --timeout=5m && sleep 30");
        }
    }

    private static async Task CreateAsync(Shell server, string spec)
    {
        await server.ApplyAsync($"{{apiVersion: kapell.io/v1alpha1, kind: Cluster, metadata: {{name: shop}}, spec: {{{spec}}}}}");
        await server.RunAsync("kubectl wait cluster/shop --for=condition=Ready --timeout=5m");
        await server.RunAsync("kapell cluster kubeconfig shop >/tmp/shop.yaml");
    }

    private static TestProcess StartWriter(Shell machine) => machine.Start(
        $"until [ -e /tmp/enough ]; do timeout 20 {Inside} create configmap w$(date +%s%N) -oname >>/tmp/acknowledged; sleep 1; done");

    private static async Task HasAllWritesAsync(Shell machine)
    {
        string acknowledged = await machine.RunAsync("touch /tmp/enough; cat /tmp/acknowledged");
        Assert.NotEmpty(acknowledged);
        Assert.Empty(acknowledged.Split('\n').Except((await machine.RunAsync($"{Inside} get configmaps -oname")).Split('\n')));
    }
}

using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using static Kapell.SystemTests.Hosting.LabBucket;

namespace Kapell.SystemTests.Hosting;

/// <summary>Backups of hosted clusters in a MinIO on the server.</summary>
[Trait(Suite.Name, Suite.Soak)]
[Collection(Lanes.Alone)]
[TestMethodOrderer(typeof(SourceOrder))]
public sealed class HostedBucketSoakTests(SharedLab shared) : IClassFixture<SharedLab>
{
    [Fact(Explicit = true)]
    public Task A_bucket_needs_the_namespaces_annotation_and_then_gets_a_backup_before_a_sleep() => RunAsync(static async lab =>
    {
        HostedCluster saved = await lab.Cluster("saved").ApplyAsync($"backup: {{bucket: '{Bucket}/saved', secret: s3}}");
        await saved.UntilAsync(static row => row.Is("Ready", "does not list it"));
        await lab.Server.RunAsync(Allow);
        await saved.PatchAsync("sleepAfterSeconds: 10");
        await saved.UntilAsync(static row => row.Phase == "Sleeping");
        await lab.Server.RunAsync($"ls -d {Folder}/saved/saved-*.backup");
        await saved.PurgeAsync();
    });

    [Fact(Explicit = true)]
    public Task A_backup_of_the_managing_cluster_is_forked_from_its_bucket() => RunAsync(static async lab =>
    {
        await lab.Server.RunAsync(Allow);
        await CreateSecretAsync(lab, "own", "\"KAPELL_RECOVERY_PHRASE=$(cat /var/lib/kapell/pki/recovery-phrase)\"");
        await lab.Server.RunAsync($"{Credentials} kapell backup copy-to {Bucket}/own && kapell backup save");
        string backup = (await lab.Server.RunAsync($"cd {Folder}/own && ls -dr *.backup")).Split('\n')[0];

        HostedCluster mirror = await lab.Cluster("mirror").ApplyAsync($"from: {{backup: '{Bucket}/own/{backup}', secret: own}}");
        Assert.Contains("own", await mirror.Inside.NamesAsync("secrets"));
        await mirror.Inside.RunAsync("kubectl create deployment web --image busybox -- sleep 1d");
        await mirror.Inside.UntilReplicasAsync("deployment web", 1);
        await mirror.PurgeAsync();
    });

    [Fact(Explicit = true)]
    public Task Three_replicas_return_with_their_volumes_but_for_one_that_had_no_room() => RunAsync(static async lab =>
    {
        await lab.Server.RunAsync($"{Allow} && kubectl label namespace default kapell.io/node-pods=allowed");
        lab.Machines.SetWeight(processes: 4);
        HostedCluster site = await lab.Cluster("site").ApplyAsync("replicas: 3, storage: 1Gi, nodeGroups: [{name: a, kind: Pods, min: 1, "
            + $"max: 1}}], backup: {{bucket: '{Bucket}/site', secret: s3}}");
        await site.Inside.UntilAsync("kubectl get serviceaccount default");
        await site.Inside.ApplyAsync(PodWithClaim("small") + "\n---\n" + PodWithClaim("large"));
        await site.Inside.RunAsync("kubectl wait pod --all --for=condition=Ready --timeout=5m");
        await lab.Server.UntilAsync($"[ $(ls -d {Folder}/site/*/snapshots/* | wc -l) -ge 2 ]");
        await site.Inside.RunAsync("kubectl exec large -- dd if=/dev/zero of=/data/large bs=1M count=600");
        await site.Inside.RunAsync("kubectl annotate pvc large kapell.io/backup=1m");
        await site.UntilAsync(static row => row.Is("Ready", "large on .* for lack of room; raise spec.storageMax to 2Gi"));
        await site.Inside.RunAsync("kubectl exec small -- sh -c 'echo last >/data/mark'");
        await site.SleepAndWakeAsync();

        await PurgeAndRestoreAsync(lab, "site");
        await site.Inside.UntilAsync("^last$", "kubectl exec small -- cat /data/mark");
        await site.UntilAsync(static row => row.Is("Ready", "large on .* was left out of the copies"));
        await site.Inside.RefusesAsync("", "kubectl exec large -- ls /data");
        await site.Inside.RunAsync("kubectl annotate pv --all kapell.io/not-copied-since-");
        await site.Inside.UntilAsync("kubectl exec large -- ls /data");
        await site.UntilAsync(static row => row.HasThreeReplicas && !row.Message.Contains("files", StringComparison.Ordinal));
        await site.PurgeAsync();
    });

    [Fact(Explicit = true)]
    public Task A_cluster_returns_from_its_bucket_on_a_new_managing_cluster() => RunAsync(static async lab =>
    {
        await lab.Server.RunAsync(Allow);
        HostedCluster shop = await lab.Cluster("shop").ApplyAsync($"memory: 700Mi, backup: {{bucket: '{Bucket}/shop', secret: s3}}");
        await shop.Inside.RunAsync("kubectl create secret generic last");
        await shop.RunAsync("sleep");
        string phrase = await lab.Server.RunAsync("kubectl get secrets -ojsonpath={..KAPELL_PHRASE} | base64 -d");

        await lab.Server.RunAsync(MachineLab.Wipe);
        await lab.Server.RunAsync($"kapell up {MachineLab.StartFlags} {HostingLab.Flags}");
        await HostingLab.PullImageAsync(lab.Machines, "server");
        await lab.Server.RunAsync(Allow);
        await lab.Server.RunAsync($"KAPELL_RECOVERY_PHRASE=\"$1\" {Credentials} kapell cluster restore shop --from {Bucket}/shop", phrase);
        Assert.Equal("700Mi", (await lab.Server.ObjectAsync("cluster shop")).Spec.Text("memory"));
        Assert.Equal(["last"], await shop.Inside.NamesAsync("secrets"));
    });

    private static string PodWithClaim(string name) => $$"""
        apiVersion: v1
        kind: PersistentVolumeClaim
        metadata: {name: {{name}} }
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi} } }
        ---
        apiVersion: v1
        kind: Pod
        metadata: {name: {{name}} }
        spec:
          terminationGracePeriodSeconds: 0
          volumes: [{name: data, persistentVolumeClaim: {claimName: {{name}} } }]
          containers:
          - {name: main, image: busybox, imagePullPolicy: IfNotPresent, args: [sleep, 1d], volumeMounts: [{name: data, mountPath: /data}]}
        """;

    private Task RunAsync(Func<HostingLab, Task> test)
    {
        SkipIfMissing();
        return shared.RunAsync(static () => new HostingLab(), async lab =>
        {
            await lab.OnceAsync(StartAsync);
            await test(lab);
        });
    }
}

using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Hosting;

/// <summary>Backups of hosted clusters in a MinIO on the server.</summary>
[Trait(Suite.Name, Suite.Soak)]
[Collection(Lanes.Alone)]
[TestMethodOrderer(typeof(SourceOrder))]
public sealed class HostedBucketSoakTests(SharedLab shared) : IClassFixture<SharedLab>
{
    private const string Bucket = "http://127.0.0.1:9000/backups", Folder = "/tmp/minio/backups";
    private const string Id = "kapell", Password = "only-for-this-test";
    private const string Credentials = $"AWS_ACCESS_KEY_ID={Id} AWS_SECRET_ACCESS_KEY={Password}";
    private const string Allow = "kubectl annotate --overwrite namespace default kapell.io/egress=127.0.0.1:9000";
    private static readonly string Minio = Programs.OnPath("minio") ?? Checkout.PathOf("artifacts/minio/bin/minio");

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

    /// <summary>Starts a server that ends with the lab's machine.</summary>
    private static async Task StartMinioAsync(HostingLab lab)
    {
        await lab.Machines.InstallAsync(Minio, "server", "/var/minio");
        await lab.Server.RunAsync($"""
            mkdir -p {Folder}
            export MINIO_UPDATE=off MINIO_BROWSER=off MINIO_ROOT_USER={Id} MINIO_ROOT_PASSWORD={Password}
            setsid -f /var/minio server --address 127.0.0.1:9000 -S /tmp/certs /tmp/minio >/var/lib/kapell/log/minio.log 2>&1
            """);
        await lab.Server.UntilAsync("curl -sfm 5 --noproxy '*' http://127.0.0.1:9000/minio/health/cluster");
        await CreateSecretAsync(lab, "s3");
    }

    private static Task<string> CreateSecretAsync(HostingLab lab, string name, string variables = "") =>
        lab.Server.RunAsync($@"printf '%s\n' {Credentials} {variables} | kubectl create secret generic {name} --from-env-file /dev/stdin");

    private Task RunAsync(Func<HostingLab, Task> test)
    {
        Assert.SkipUnless(File.Exists(Minio), "needs minio");
        return shared.RunAsync(static () => new HostingLab(), async lab =>
        {
            await lab.OnceAsync(StartMinioAsync);
            await test(lab);
        });
    }
}

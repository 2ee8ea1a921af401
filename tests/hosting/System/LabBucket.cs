using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Hosting;

/// <summary>A MinIO on the server of a <see cref="HostingLab"/>, whose credentials are in the Secret <c>s3</c>.</summary>
internal static class LabBucket
{
    public const string Bucket = "http://127.0.0.1:9000/backups", Folder = "/tmp/minio/backups";
    public const string Credentials = $"AWS_ACCESS_KEY_ID={Id} AWS_SECRET_ACCESS_KEY={Password}";
    public const string Allow = "kubectl annotate --overwrite namespace default kapell.io/egress=127.0.0.1:9000";
    private const string Id = "kapell", Password = "only-for-this-test";
    private static readonly string Minio = Programs.OnPath("minio") ?? Checkout.PathOf("artifacts/minio/bin/minio");

    public static void SkipIfMissing() => Assert.SkipUnless(File.Exists(Minio), "needs minio");

    /// <summary>Starts a server that ends with the lab's machine.</summary>
    public static async Task StartAsync(HostingLab lab)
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

    public static Task<string> CreateSecretAsync(HostingLab lab, string name, string variables = "") =>
        lab.Server.RunAsync($@"printf '%s\n' {Credentials} {variables} | kubectl create secret generic {name} --from-env-file /dev/stdin");

    /// <summary>Deletes a cluster with all its claims, and restores it from the bucket's folder of its name.</summary>
    public static async Task PurgeAndRestoreAsync(HostingLab lab, string name)
    {
        string volume = (await lab.Cluster(name).RowAsync()).Volume;
        string phrase = await lab.Server.RunAsync($"kubectl get secret {volume} -ojsonpath={{..KAPELL_PHRASE}} | base64 -d");
        await lab.Cluster(name).PurgeAsync();
        await lab.Server.RunAsync($"KAPELL_RECOVERY_PHRASE=$1 {Credentials} kapell cluster restore {name} --from {Bucket}/{name}", phrase);
    }
}

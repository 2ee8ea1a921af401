using System.Text.Json;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Last)]
public sealed class UpgradeTests
{
    [Fact(Explicit = true)]
    public async Task A_data_folder_of_the_former_release_opens_whole_and_nothing_rolls_out()
    {
        await using PortableCluster cluster = new(SampleObjects.BetaApi);
        SampleObjects objects = new(cluster);
        await FormerRelease.UnpackAsync("cluster", cluster.Folder, async former =>
        {
            await cluster.StartAsync(former);
            await objects.CreateAsync();
            await cluster.Process.StopAsync();
        });
        await cluster.StartAsync(Programs.Kapell);
        await objects.BetaPolicyActsAsync();

        // A new generation that keeps the template: once a controller has observed it, it has also compared the template's hash.
        const string Patch = "-p={\"spec\": {\"minReadySeconds\": 1}}";
        await cluster.KubectlAsync("patch", "deployment/web", "statefulset/db", "daemonset/agent", Patch);
        await objects.RollOutAsync();

        // The recorded UIDs include those of the pods. The archive holds no CA, so the cluster has a new one.
        await objects.AreUnchangedAsync("kube-root-ca.crt data", "ClusterTrustBundle - kubernetes.io:kube-apiserver-serving");
    }

    [Fact(Explicit = true)]
    public async Task Objects_survive_an_upgrade_a_storage_migration_and_a_downgrade()
    {
        string former = await FormerRelease.ProgramAsync();
        await using PortableCluster cluster = new(SampleObjects.BetaApi);
        SampleObjects objects = new(cluster);
        await cluster.StartAsync(former);
        await objects.CreateAsync();
        await cluster.Process.StopAsync();

        await cluster.StartAsync(Programs.Kapell);
        Assert.Matches(@"""gitVersion"": *""v1\.37\.", await cluster.KubectlAsync("get", "--raw", "/version"));
        await objects.AreUnchangedAsync();
        await objects.BetaPolicyActsAsync();
        await cluster.KubectlAsync("label", "networkpolicy/kept", "changed=yes"); // its stored CIDR may be ambiguous
        await MigrateAsync(cluster, await objects.ResourcesAsync());
        await objects.AreUnchangedAsync();
        await cluster.Process.StopAsync();

        await cluster.StartAsync(former);
        await objects.AreUnchangedAsync();
        await objects.BetaPolicyActsAsync();
        await cluster.KubectlAsync("scale", "statefulset/db", "--replicas=2");
        await cluster.RollsOutAsync("statefulset/db");
    }

    private static async Task MigrateAsync(PortableCluster cluster, string[] resources)
    {
        await cluster.KubectlAsync("create", "-f", cluster.Folder.Write("migrations.json", string.Join('\n', resources.Select(Migration))));
        await Wait.ForAsync(UnfinishedAsync, static unfinished => unfinished.Length == 0, within: 3 * Wait.Deadline);

        async Task<string> UnfinishedAsync()
        {
            const string States = """{range .items[*]}{.metadata.name} {.status.conditions[?(@.status=="True")].type}{"\n"}{end}""";
            string[] states = (await cluster.KubectlAsync("get", "storageversionmigrations", $"-ojsonpath={States}")).Split('\n');
            return string.Join(' ', resources.Where(resource => !states.Contains($"{resource} Succeeded")));
        }
    }

    private static string Migration(string name)
    {
        string[] parts = name.Split('.', 2);
        return JsonSerializer.Serialize(new
        {
            apiVersion = "storagemigration.k8s.io/v1",
            kind = "StorageVersionMigration",
            metadata = new { name },
            spec = new { resource = new { resource = parts[0], group = parts.ElementAtOrDefault(1) ?? "" } },
        });
    }
}

using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Kubelet.LocalPath;
using Kapell.Machinery;
using Kapell.Storage;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

// The files that restore --only gives to a claim.
public sealed partial class BackupCommandTests
{
    [Theory]
    [InlineData("--backup-volumes", "--at=now", "the last row")]
    [InlineData("--backup-volumes", "--at=", "a row")]
    [InlineData("--backup-volumes=false", "--at=", "the last row")]
    public async Task An_undo_takes_the_deleted_folder_and_a_named_backup_its_own_files(string content, string moment, string expected)
    {
        string file = Path.Combine(_folder.FullName, "named"), row = Path.Combine(_layout.Volumes, "pvc-db", "row");
        await ClaimAsync("db", "Delete", "a row");
        await RunAsync(0, "backup", "save", file, content);
        await File.WriteAllTextAsync(row, "the last row", None);
        string uid = (await FindAsync(Resources.PersistentVolumeClaims, "db"))!.Uid;
        await DeleteShopAsync();
        Assert.True(new DeletedVolumes(_layout.Volumes).TryKeep("pvc-db", uid, DateTimeOffset.MaxValue)); // as the provisioner does
        Directory.CreateDirectory(Path.GetDirectoryName(row)!); // as it does when it must repeat the deletion
        await _client.DeleteAsync(Resources.PersistentVolumes, new ObjectKey("", "pvc-db"), DeleteOptions.None, None);
        await UntilAsync(Resources.PersistentVolumes, "pvc-db", static o => o is null);
        await RunAsync(0, "backup", "save");
        Assert.False(Assert.Single(ClusterBackup.ReadTable(Backup, BackupPhrase.Ensure(_layout), TimeProvider.System).Table).HasFiles);

        await RunAsync(0, "restore", file, moment, "--only", "shop", "--dry-run");
        Assert.False(File.Exists(row));
        await RunAsync(0, "restore", file, moment, "--only", "shop");

        await UntilAsync(Resources.PersistentVolumeClaims, "db", static o => o?.Status.Text("phase") == "Bound");
        Assert.Equal(expected, await File.ReadAllTextAsync(row, None));
    }

    [Theory]
    [InlineData("db/row log/row", "shop", 0, "pods/db: it restarts")]
    [InlineData("db", "shop/pvc/db", 0, "(?s)may be newer.*pods/db: it restarts")]
    [InlineData("db", "shop", 1, "kapell volumes restore shop/db shop/log gives both")]
    [InlineData("db/row", "shop", 0, "persistentvolumeclaims/db exists and is not changed")]
    public async Task A_pods_lost_files_return_beside_newer_ones_only_if_they_are_named(string lost, string only, int code, string pattern)
    {
        await ClaimAsync("db", "Delete", "a row");
        await ClaimAsync("log", "Delete", "a row");
        KubeObject owner = await CreateAsync(Resources.ConfigMaps, "ConfigMap", "operator", "");
        await CreateAsync(Resources.Pods, "Pod", "db", $$"""
            "spec":{ {{Pod}},"initContainers":[{"name":"i","image":"a"}],"nodeName":"one",
              "volumes":[{"name":"a","persistentVolumeClaim":{"claimName":"db"} },
              {"name":"b","persistentVolumeClaim":{"claimName":"log"} }] }
            """,
            $$""","ownerReferences":[{"apiVersion":"v1","kind":"ConfigMap","name":"operator","uid":"{{owner.Uid}}","controller":true}]""");
        await RunAsync(0, "backup", "save");
        await PatchAsync(Resources.Pods, "db", """{"status":{"initContainerStatuses":[{"name":"i","state":{"running":{}}}]}}""", "status");
        Array.ForEach(lost.Split(' '), path => FolderTree.Delete(Path.Combine(_layout.Volumes, "pvc-" + path)));

        Assert.Matches(pattern, await RunAsync(code, "restore", Backup, "--only", only));

        bool isRefilled = pattern.Contains("restarts", StringComparison.Ordinal);
        Assert.Equal(isRefilled, File.Exists(Path.Combine(_layout.Volumes, "pvc-db", "row")));
        Assert.Equal(isRefilled, await FindAsync(Resources.Pods, "db") is null or { IsDeleting: true });
    }

    [Fact]
    public async Task A_deleted_claim_whose_retained_folder_is_lost_is_not_refilled_beside_newer_files()
    {
        await ClaimAsync("db", "Retain", "a row");
        await ClaimAsync("log", "Retain", "a row");
        await CreateAsync(Resources.Pods, "Pod", "db", $$"""
            "spec":{ {{Pod}},"volumes":[{"name":"a","persistentVolumeClaim":{"claimName":"db"} },
              {"name":"b","persistentVolumeClaim":{"claimName":"log"} }] }
            """);
        await RunAsync(0, "backup", "save");
        await DeleteShopAsync();
        FolderTree.Delete(Path.Combine(_layout.Volumes, "pvc-db"));

        Assert.Contains("may not fit the newer ones", await RunAsync(1, "restore", Backup, "--only", "shop"), StringComparison.Ordinal);

        Assert.False(Directory.Exists(Path.Combine(_layout.Volumes, "pvc-db")));
    }

    [Fact]
    public async Task A_copy_of_a_claim_does_not_get_the_volume_of_its_original()
    {
        await ClaimAsync("db", "Retain", "a row");
        await CreateAsync(Resources.PersistentVolumeClaims, "PersistentVolumeClaim", "clone",
            """ "spec":{"volumeName":"pvc-db","accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Mi"} } } """);
        await RunAsync(0, "backup", "save");
        await DeleteShopAsync();
        await _client.DeleteAsync(Resources.PersistentVolumes, new ObjectKey("", "pvc-db"), DeleteOptions.None, None);
        await UntilAsync(Resources.PersistentVolumes, "pvc-db", static o => o is null);

        Assert.Contains("belongs to the claim shop/db", await RunAsync(1, "restore", Backup, "--only", "shop"), StringComparison.Ordinal);

        await UntilAsync(Resources.PersistentVolumeClaims, "db", static o => o?.Status.Text("phase") == "Bound");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_StatefulSet_gets_no_empty_claim_in_place_of_one_that_was_being_deleted_or_is_created_anew(bool isAnew)
    {
        ObjectKey claim = new("shop", "data-db-0");
        await ClaimAsync(claim.Name, "Delete", "a row");
        await CreateAsync(Resources.StatefulSets, "StatefulSet", "db", $$"""
            "spec":{"replicas":0,"selector":{"matchLabels":{"app":"db"} },
              "template":{"metadata":{"labels":{"app":"db"} },"spec":{ {{Pod}} } },"volumeClaimTemplates":[{"metadata":{"name":"data"},
                "spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Gi"} } } }] }
            """);
        if (isAnew)
        {
            await RunAsync(0, "backup", "save");
            await _client.DeleteAsync(Resources.PersistentVolumeClaims, claim, DeleteOptions.None, None);
            await UntilAsync(Resources.PersistentVolumeClaims, claim.Name, static o => o is null);
            await CreateAsync(Resources.PersistentVolumeClaims, "PersistentVolumeClaim", claim.Name,
                """ "spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Gi"} } } """);
        }
        else
        {
            await PatchAsync(Resources.PersistentVolumeClaims, claim.Name, """{"metadata":{"finalizers":["example.com/hold"]}}""");
            await _client.DeleteAsync(Resources.PersistentVolumeClaims, claim, DeleteOptions.None, None);
            await RunAsync(0, "backup", "save");
        }

        await _client.DeleteAsync(Resources.StatefulSets, new ObjectKey("shop", "db"), DeleteOptions.None, None);

        Assert.Contains("it would get an empty claim", await RunAsync(1, "restore", Backup, "--only", "shop"));
        Assert.Null(await FindAsync(Resources.StatefulSets, "db"));
        await RunAsync(0, "restore", Backup, "--only", "shop", "--allow-empty-volumes");
    }
}

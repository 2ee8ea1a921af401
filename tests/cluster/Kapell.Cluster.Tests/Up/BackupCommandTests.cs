using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Cli;
using Kapell.Cli.Up;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Restoring;
using Kapell.Kubelet.LocalPath;
using Kapell.Machinery;
using Kapell.Storage.Backups;
using Kapell.Testing;
using Kapell.Transport.Tokens;
using Xunit;
using Wait = Kapell.TestKit.Wait;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Runs <c>kapell backup</c> and <c>kapell restore --only</c> against a server with controllers, but without a node.</summary>
public sealed partial class BackupCommandTests : IAsyncLifetime
{
    private const string Pod = """ "containers":[{"name":"a","image":"a"}] """;
    private const string Workload = $$"""
        "replicas":0,"selector":{"matchLabels":{"a":"b"} },"template":{"metadata":{"labels":{"a":"b"} },"spec":{ {{Pod}} } }
        """;

    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private static readonly GroupVersionResource Quotas = new("", "v1", "resourcequotas");
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-backup-");
    private readonly Ports _ports = new(5);
    private readonly ClusterLayout _layout;
    private readonly ClusterOptions _options;
    private ClusterHost _host;
    private KubeClient _client = null!; // set by InitializeAsync

    public BackupCommandTests()
    {
        _layout = new ClusterLayout(_folder.FullName);
        _options = ClusterOptions.OnLoopback(_layout.DataDir, "one") with
        {
            Durable = false,
            BackupVolumes = true,
            ApiServerOnly = false,
            LeaderElection = false,
            SecurePort = _ports.Numbers[0],
            EtcdPort = _ports.Numbers[1],
            EtcdPeerPort = _ports.Numbers[2],
            KubeletPort = _ports.Numbers[3],
        };
        _host = new ClusterHost(_options, new NoNodes(), TimeProvider.System, TextWriter.Null);
    }

    private string Backup => BackupKeeper.List(_layout)[0].FullName;

    public async ValueTask InitializeAsync()
    {
        await _host.StartAsync(None);
        _client = ClusterRequests.AsAdministrator(_layout, _options.SecurePort, TimeProvider.System);
        await CreateAsync(Resources.Namespaces, "Namespace", "shop", "");
    }

    public async ValueTask DisposeAsync()
    {
        _client.Dispose();
        await _host.DisposeAsync();
        _ports.Dispose();
        _folder.Delete(recursive: true);
    }

    [Fact]
    public async Task An_incomplete_backup_replaces_no_earlier_one_and_fails_its_verification()
    {
        string file = Path.Combine(_folder.FullName, "nightly");
        await ClaimAsync("saved", "Delete", "a row");
        await RunAsync(0, "backup", "save", file, "--backup-volumes");
        byte[] complete = await File.ReadAllBytesAsync(file, None);

        Storage.FolderTree.Delete(Path.Combine(_layout.Volumes, "pvc-saved"));
        Assert.Contains("is not replaced", await RunAsync(1, "backup", "save", file, "--backup-volumes"));
        Assert.Equal(complete, await File.ReadAllBytesAsync(file, None));
        Assert.Matches("shop/saved.* could not be saved", await RunAsync(1, "backup", "verify", file + ".incomplete"));

        await RunAsync(0, "backup", "save", file, "--backup-volumes=false");
        Assert.True(File.Exists(file + ".incomplete"));
    }

    [Fact]
    public async Task A_deleted_namespace_works_again_and_nothing_runs_twice()
    {
        await UntilAsync(Resources.ServiceAccounts, "default", static o => o is not null);
        await PatchAsync(Resources.ServiceAccounts, "default", """{"imagePullSecrets":[{"name":"registry"}]}""");
        KubeObject db = await CreateAsync(Resources.StatefulSets, "StatefulSet", "db", $$""" "spec":{ {{Workload}} } """);
        await CreateAsync(Resources.Secrets, "Secret", "password", """ "data":{"p":"eA=="} """,
            $$""","ownerReferences":[{"apiVersion":"apps/v1","kind":"StatefulSet","name":"db","uid":"{{db.Uid}}","controller":true}]""");
        foreach (string job in (string[])["charge", "running"])
        {
            await CreateAsync(Resources.Jobs, "Job", job, $$""" "spec":{"template":{"spec":{"restartPolicy":"Never",{{Pod}} } } } """);
        }

        await UntilAsync(Resources.Jobs, "charge", static o => o!.Status.Long("active") == 1);
        await PatchAsync(Resources.Jobs, "charge", """
            {"status":{"active":0,"ready":0,"succeeded":1,"completionTime":"2126-01-01T00:00:00Z",
            "conditions":[{"type":"SuccessCriteriaMet","status":"True"},{"type":"Complete","status":"True"}]}}
            """, "status");
        await CreateAsync(Resources.Pods, "Pod", "once", $$""" "spec":{"restartPolicy":"Never",{{Pod}} } """);
        await PatchAsync(Resources.Pods, "once", """{"status":{"phase":"Succeeded"}}""", "status");
        await ClaimAsync("saved", "Delete", "a row");
        await ClaimAsync("elsewhere", "Delete", null);
        await ClaimAsync("retained", "Retain", null);
        Assert.Contains("lacks files of the claim shop/elsewhere", await RunAsync(1, "backup", "save", "--backup-volumes"));
        await DeleteShopAsync();
        foreach (string volume in (string[])["pvc-saved", "pvc-elsewhere"]) // as the provisioner does on a full disk
        {
            Storage.FolderTree.Delete(Path.Combine(_layout.Volumes, volume));
            await _client.DeleteAsync(Resources.PersistentVolumes, new ObjectKey("", volume), DeleteOptions.None, None);
            await UntilAsync(Resources.PersistentVolumes, volume, static o => o is null);
        }

        string refused = await RunAsync(1, "restore", Backup, "--only", "shop", "--dry-run");
        Assert.Matches("persistentvolumeclaims/elsewhere was not restored: .* --allow-empty-volumes", refused);
        string plan = await RunAsync(0, "restore", Backup, "--only", "shop", "--allow-empty-volumes", "--dry-run");
        Assert.Null(await FindAsync(Resources.Namespaces, "shop"));
        Assert.Empty(Directory.GetFileSystemEntries(_layout.Volumes));
        string said = await RunAsync(0, "restore", Backup, "--only", "shop", "--allow-empty-volumes");
        Assert.Equal(plan.Split('\n')[1..^2], said.Split('\n')[1..^2]);
        Assert.Contains("pods/once is left out: it had finished", said);
        Assert.Contains("persistentvolumeclaims/elsewhere: EMPTY", said);
        Assert.Contains("jobs/running: suspended", said);

        await UntilAsync(Resources.PersistentVolumeClaims, "saved", static o => o?.Status.Text("phase") == "Bound");
        await UntilAsync(Resources.PersistentVolumeClaims, "retained", static o => o?.Status.Text("phase") == "Bound");
        Assert.Equal("a row", await File.ReadAllTextAsync(Path.Combine(_layout.Volumes, "pvc-saved", "row"), None));
        Assert.Equal([Path.Combine(_layout.Volumes, "pvc-saved")], Directory.GetFileSystemEntries(_layout.Volumes));
        Assert.Equal((await FindAsync(Resources.StatefulSets, "db"))!.Uid,
            (await FindAsync(Resources.Secrets, "password"))!.Metadata.Items("ownerReferences").Single().Text("uid"));
        Assert.Single((await FindAsync(Resources.ServiceAccounts, "default"))!.Root.Items("imagePullSecrets"));
        Assert.Contains("Complete", (await FindAsync(Resources.Jobs, "charge"))!.Status.Items("conditions").Select(c => c.Text("type")));
        await UntilAsync(Resources.Jobs, "running", static o => o!.Status.Items("conditions").Any());
        Assert.Empty((await _client.ListAsync(Resources.Pods, "shop", None)).Items);
    }

    [Fact]
    public async Task A_stuck_rollout_comes_back_with_the_pods_that_served()
    {
        const string Typo = """{"spec":{"template":{"spec":{"containers":[{"name":"a","image":"typo"}]}}}}""";
        const string Ready = """{"status":{"phase":"Running","conditions":[{"type":"Ready","status":"True"}]}}""";
        static string Spec(string app, int replicas) => $$"""
            "spec":{"replicas":{{replicas}},"selector":{"matchLabels":{"app":"{{app}}"} },
              "template":{"metadata":{"labels":{"app":"{{app}}"} },"spec":{ {{Pod}} } } }
            """;
        static string ImageOf(KubeObject? pod) => pod?.Spec.Items("containers").Single().Text("image") ?? "";
        async Task UntilPodsAsync(string expected) => await Wait.ForAsync(
            async () => string.Join(' ', (await _client.ListAsync(Resources.Pods, "shop", None)).Items
                .Select(static pod => $"{pod.Labels["app"]}:{ImageOf(pod)}").Order(StringComparer.Ordinal)),
            found => found == expected, static found => found);

        await CreateAsync(Resources.Deployments, "Deployment", "web", Spec("web", 1));
        await CreateAsync(Resources.StatefulSets, "StatefulSet", "db", Spec("db", 2));
        foreach (string pod in (string[])["db-0", "db-1"])
        {
            await UntilAsync(Resources.Pods, pod, static o => o is not null);
            await PatchAsync(Resources.Pods, pod, Ready, "status");
        }

        await UntilPodsAsync("db:a db:a web:a");
        await PatchAsync(Resources.Deployments, "web", Typo);
        await PatchAsync(Resources.StatefulSets, "db", Typo);
        await UntilPodsAsync("db:a db:typo web:a web:typo");
        string current = (await FindAsync(Resources.StatefulSets, "db"))!.Status.Text("currentRevision");
        await RunAsync(0, "backup", "save");
        await DeleteShopAsync();

        await RunAsync(0, "restore", Backup, "--only", "shop");

        await UntilAsync(Resources.StatefulSets, "db", o => o!.Status.Long("currentReplicas") == 1
            && o.Status.Text("currentRevision") == current && o.Status.Text("updateRevision") != current);
        await PatchAsync(Resources.Pods, "db-0", Ready, "status");
        await UntilPodsAsync("db:a db:typo web:a web:typo");
        string web = (await FindAsync(Resources.Deployments, "web"))!.Uid;
        Assert.Equal([web, web], (await _client.ListAsync(Resources.ReplicaSets, "shop", None)).Items
            .Select(static set => set.Metadata.Items("ownerReferences").Single().Text("uid")));
    }

    [Fact]
    public async Task The_lost_files_of_an_existing_claim_come_back_or_the_restore_fails()
    {
        await ClaimAsync("db", "Delete", "a row");
        string bare = Path.Combine(_folder.FullName, "bare");
        Assert.Contains(
            "left out: the files of the claim shop/db on one", await RunAsync(0, "backup", "save", bare, "--backup-volumes=false"));
        Assert.Contains("with volumes", await RunAsync(0, "backup", "save"), StringComparison.Ordinal);
        Storage.FolderTree.Delete(_layout.Volumes);

        Assert.Contains("are lost, and the backup has none", await RunAsync(1, "restore", bare, "--only", "shop/pvc/db"));
        await RunAsync(0, "restore", Backup, "--only", "shop");
        Assert.Equal("a row", await File.ReadAllTextAsync(Path.Combine(_layout.Volumes, "pvc-db", "row"), None));
    }

    [Fact]
    public async Task A_damaged_volume_fails_verify_and_only_its_own_claim()
    {
        await ClaimAsync("a", "Delete", "a row");
        await ClaimAsync("b", "Delete", "a row");
        await RunAsync(0, "backup", "save");
        byte[] backup = await File.ReadAllBytesAsync(Backup, None);
        backup[^1] ^= 1;
        await File.WriteAllBytesAsync(Backup, backup, None);
        Storage.FolderTree.Delete(_layout.Volumes);

        Assert.Matches("(?s)with the files of the claim shop/a.*pvc-b cannot be restored", await RunAsync(1, "backup", "verify"));
        Assert.Contains("persistentvolumeclaims/b was not restored", await RunAsync(1, "restore", Backup, "--only", "shop"));
        Assert.Equal([Path.Combine(_layout.Volumes, "pvc-a")], Directory.GetFileSystemEntries(_layout.Volumes));
    }

    [Fact]
    public async Task Neither_a_stateful_set_nor_its_owner_is_restored_without_its_claim()
    {
        await ClaimAsync("data-db-0", "Retain", "a row");
        KubeObject owner = await CreateAsync(Resources.Deployments, "Deployment", "database", $$""" "spec":{ {{Workload}} } """);
        await CreateAsync(Resources.StatefulSets, "StatefulSet", "db", $$"""
            "spec":{ {{Workload}},"volumeClaimTemplates":[{"metadata":{"name":"data"},
              "spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Mi"} } } }]}
            """, $$""","ownerReferences":[{"apiVersion":"apps/v1","kind":"Deployment","name":"database","uid":"{{owner.Uid}}"}]""");
        await RunAsync(0, "backup", "save");
        await _client.DeleteAsync(Resources.StatefulSets, KeyOf(Resources.StatefulSets, "db"), DeleteOptions.None, None);
        await _client.DeleteAsync(Resources.Deployments, owner.Key, DeleteOptions.None, None);
        await _client.DeleteCollectionAsync(Resources.PersistentVolumeClaims, "shop", DeleteOptions.None, ListOptions.None, None);
        await UntilAsync(Resources.PersistentVolumeClaims, "data-db-0", static o => o is null);
        await PatchAsync(Resources.PersistentVolumes, "pvc-data-db-0", """{"spec":{"claimRef":{"name":"another"}}}""");
        Assert.Contains("an empty claim", await RunAsync(1, "restore", Backup, "--only", "shop"));
        Assert.Null(await FindAsync(Resources.StatefulSets, "db"));
        Assert.Null(await FindAsync(Resources.Deployments, "database"));
    }

    [Fact]
    public async Task A_short_name_selects_a_kind_and_a_refused_object_sets_the_exit_code()
    {
        foreach (string name in (string[])["a", "b"])
        {
            await CreateAsync(Resources.Deployments, "Deployment", name, $$""" "spec":{ {{Workload}} } """);
        }

        await RunAsync(0, "backup", "save");
        await _client.DeleteCollectionAsync(Resources.Deployments, "shop", DeleteOptions.None, ListOptions.None, None);
        await CreateAsync(Quotas, "ResourceQuota", "one", """ "spec":{"hard":{"count/deployments.apps":"1"}} """);
        await UntilAsync(Quotas, "one", static o => o!.Status.TextMap("used").Values.SingleOrDefault() == "0");
        string said = await RunAsync(1, "restore", Backup, "--only", "shop/deploy");
        Assert.Contains("deployments/a\ndeployments/b was not restored: ", said);
        Assert.Contains("1 object could not be restored\n  next: ", said);
        Assert.Contains("has no nothing in", await RunAsync(1, "restore", Backup, "--only", "shop/nothing"));
    }

    [Fact]
    public async Task A_wrong_bit_in_the_log_fails_verify_and_restore_until_a_person_accepts_it()
    {
        await RunAsync(0, "backup", "save");
        await CreateAsync(Resources.Secrets, "Secret", "late", "");
        BackupKeeper keeper = Keeper();
        await keeper.ExtendLogAsync(None);
        Assert.Matches("1 Secret decrypted(.|\n)*equal to the store in [0-9]{2,} objects", await RunAsync(0, "backup", "verify"));
        Assert.False(Directory.Exists(Path.Combine(_layout.DataDir, "restore-aside")));
        UpException differs = await Assert.ThrowsAsync<UpException>(() => new BackupVerification(_layout, TimeProvider.System,
            TextWriter.Null).CompareAsync(Servers.ClusterState.Read(_layout), 5, [], None));
        Assert.Contains("such as /registry/", differs.Message);

        byte[] log = await File.ReadAllBytesAsync(Backup + BackupLog.Ending, None);
        log[^9] ^= 1;
        await File.WriteAllBytesAsync(Backup + BackupLog.Ending, log, None);
        Assert.Contains("is damaged", await RunAsync(1, "backup", "verify"));
        Assert.Contains("--accept-damage", await RunAsync(1, "restore", "--at", "now", "--only", "shop"));
        Assert.Matches("warning: .* reaches only", await RunAsync(0, "restore", "--at", "now", "--only", "shop", "--accept-damage"));

        keeper = Keeper();
        await Assert.ThrowsAsync<UpException>(() => keeper.ExtendLogAsync(None));
        await Assert.ThrowsAsync<UpException>(() => keeper.ExtendLogAsync(None)); // until a new backup exists
        Assert.Equal(log, await File.ReadAllBytesAsync(Backup + BackupLog.Ending, None));
    }

    [Fact]
    public async Task A_server_without_a_quorum_dates_nothing_as_current()
    {
        await RunAsync(0, "backup", "save");
        BackupKeeper keeper = Keeper();
        await keeper.ExtendLogAsync(None);
        long length = new FileInfo(Backup + ".log").Length;
        DateTimeOffset known = BackupKeeper.LastConfirmed(_layout, TimeProvider.System);
        using (ClusterClient store = new(_layout, "etcd-ca", "apiserver-etcd-client", _options.EtcdPort))
        {
            // A second voter that never starts takes the quorum away.
            (bool isAdded, string text) = await store.TryCreateAsync("/v3/cluster/member/add",
                new JsonObject { ["peerURLs"] = new JsonArray($"https://127.0.0.1:{_ports.Numbers[4]}") }, None);
            Assert.True(isAdded, text);
        }

        Assert.Contains("no quorum", (await Assert.ThrowsAsync<UpException>(() => keeper.ExtendLogAsync(None))).Message);
        Assert.Equal(length, new FileInfo(Backup + ".log").Length);
        Assert.Contains("no backup was saved", await RunAsync(1, "backup", "save"));
        string file = Path.Combine(_folder.FullName, "survivor");
        Assert.Contains("may be stale", await RunAsync(1, "backup", "save", file));
        Assert.Equal(known.ToUnixTimeSeconds(), ClusterBackup.ReadHead(file, BackupPhrase.Ensure(_layout)).Facts.Time.ToUnixTimeSeconds());
    }

    [Fact]
    public async Task A_failing_bucket_fails_the_command_and_each_round_until_it_works()
    {
        await File.WriteAllTextAsync(_layout.ConfFile("backup-copies"),
            $$"""{"place":"http://127.0.0.1:{{_ports.Numbers[4]}}/b","keyId":"k","secret":"s","region":"r"}""", None);
        Assert.NotNull(S3BucketTests.Metadata);
        Assert.Contains("is on this server only", await RunAsync(1, "backup", "save"));

        TestClock clock = new();
        SortedDictionary<string, byte[]>? objects = null;
        BackupKeeper keeper = new(_layout, "one", _options.EtcdPort, static _ => { }, clock)
        {
            OpenBucket = _ => new MemoryBucket(objects ?? throw new IOException("no route")),
        };
        await Assert.ThrowsAsync<UpException>(() => keeper.CopyIfDueAsync(None));
        objects = [];
        await Assert.ThrowsAsync<UpException>(() => keeper.CopyIfDueAsync(None));
        clock.Jump(TimeSpan.FromMinutes(1));
        await keeper.CopyIfDueAsync(None);
        Assert.Single(objects);

        // A restore as of a time needs the log, so its beginning does not wait for the usual ten minutes.
        await keeper.ExtendLogAsync(None);
        await keeper.CopyIfDueAsync(None);
        Assert.Single(objects.Keys, static name => name.EndsWith(".log", StringComparison.Ordinal));
    }

    [Fact]
    public async Task The_server_deletes_a_scratch_folder_once_its_command_is_gone()
    {
        string left;
        using (ScratchFolder used = ScratchFolder.Take(_layout))
        {
            left = Directory.CreateDirectory(used.Path).FullName;
            await Keeper().SaveIfDueAsync(None);
            Assert.True(Directory.Exists(left));
        }

        Directory.CreateDirectory(left); // as after SIGKILL
        await Keeper().SaveIfDueAsync(None);
        Assert.False(Directory.Exists(left));
    }

    [Fact]
    public async Task The_last_copy_of_a_lost_volume_outlives_the_retention_here_and_in_the_bucket()
    {
        TestClock clock = new();
        SortedDictionary<string, byte[]> bucket = [];
        BackupKeeper keeper = new(_layout, "one", _options.EtcdPort, static _ => { }, clock)
        {
            WithVolumes = true,
            OpenBucket = _ => new MemoryBucket(bucket),
            Connect = () => ClusterRequests.AsAdministrator(_layout, _options.SecurePort, TimeProvider.System),
        };
        async Task SaveAsync(int times, bool isComplete)
        {
            for (int i = 0; i < times; i++)
            {
                clock.Jump(TimeSpan.FromDays(10));
                Assert.Equal(isComplete, await Record.ExceptionAsync(() => keeper.SaveIfDueAsync(None)) is null);
                await keeper.CopyIfDueAsync(None);
            }
        }

        await File.WriteAllTextAsync(_layout.ConfFile(BackupCopies.SettingsName), """{"place":"https://s3.example.org/b"}""", None);
        await ClaimAsync("saved", "Retain", "a row");
        await SaveAsync(2, isComplete: true);
        string last = Backup;
        (bool, bool) Places() => (File.Exists(last), bucket.ContainsKey("one-" + Path.GetFileName(last)));
        Storage.FolderTree.Delete(Path.Combine(_layout.Volumes, "pvc-saved"));
        await SaveAsync(6, isComplete: false);
        Assert.Equal((true, true), Places());
        Assert.Equal(5, BackupKeeper.List(_layout).Count);

        await RunAsync(0, "restore", last, "--only", "shop/pvc/saved");
        await SaveAsync(1, isComplete: true);
        Assert.Equal((false, false), Places());

        last = Backup;
        Storage.FolderTree.Delete(Path.Combine(_layout.Volumes, "pvc-saved"));
        await SaveAsync(5, isComplete: false);
        await _client.DeleteAsync(Resources.PersistentVolumeClaims, new ObjectKey("shop", "saved"), DeleteOptions.None, None);
        await _client.DeleteAsync(Resources.PersistentVolumes, new ObjectKey("", "pvc-saved"), DeleteOptions.None, None);
        await UntilAsync(Resources.PersistentVolumes, "pvc-saved", static volume => volume is null);
        File.Delete(Backup); // as an owner might, to make room
        await SaveAsync(1, isComplete: true);
        Assert.Equal((true, true), Places());
        await SaveAsync(5, isComplete: true);
        Assert.Equal((false, false), Places());

        // After the loss of its disk, the server does not know what the bucket's backups hold.
        last = Backup;
        Storage.FolderTree.Delete(_layout.Backups);
        await SaveAsync(6, isComplete: true);
        Assert.Equal((false, true), Places());
    }

    [Fact]
    public async Task A_restore_by_time_takes_the_newest_backup_with_the_files_also_onto_a_new_file_system()
    {
        await ClaimAsync("saved", "Delete", "a row");
        string volume = Path.Combine(_layout.Volumes, "pvc-saved"), row = Assert.Single(Directory.GetFiles(volume));
        await RunAsync(0, "backup", "save", Path.Combine(_layout.Backups, "1.backup"), "--backup-volumes");
        await CreateAsync(Resources.ConfigMaps, "ConfigMap", "later", "");
        await RunAsync(0, "backup", "save", Path.Combine(_layout.Backups, "2.backup"), "--backup-volumes=false");
        File.Delete(row);
        Directory.CreateDirectory(Path.Combine(volume, "lost+found"));

        Assert.Contains("is in 1.backup", await RunAsync(0, "restore", "--at", "now", "--only", "shop/pvc"));
        Assert.Equal("a row", await File.ReadAllTextAsync(row, None));
        Assert.Contains("the saved ones are left out", await RunAsync(0, "restore", "--at", "now", "--only", "shop/pvc"));

        using TestKit.TestFolder copy = new();
        await RestoreCopyAsync(copy.Path, _layout.Backups, "--at=now");
        Assert.Equal("a row", await File.ReadAllTextAsync(copy.PathOf(Path.GetRelativePath(_layout.DataDir, row)), None));
    }

    [Fact]
    public async Task A_restore_takes_the_newest_files_while_the_log_of_the_backup_before_has_the_newest_objects()
    {
        await ClaimAsync("saved", "Delete", "an old row");
        string row = Path.Combine(_layout.Volumes, "pvc-saved", "row"), held = Path.Combine(_folder.FullName, "held");
        await RunAsync(0, "backup", "save", "--backup-volumes");
        await File.WriteAllTextAsync(row, "a new row", None);
        await CreateAsync(Resources.ConfigMaps, "ConfigMap", "between", "");
        await RunAsync(0, "backup", "save", held, "--backup-volumes");
        await CreateAsync(Resources.ConfigMaps, "ConfigMap", "during", "");
        await new BackupKeeper(_layout, "one", _options.EtcdPort, static _ => { }, TimeProvider.System).ExtendLogAsync(None);
        File.Move(held, Path.Combine(_layout.Backups, "next.backup"));

        using TestKit.TestFolder copy = new();
        await RestoreCopyAsync(copy.Path, _layout.Backups, "--at=now");
        Assert.Equal("a new row", await File.ReadAllTextAsync(copy.PathOf(Path.GetRelativePath(_layout.DataDir, row)), None));
        File.Delete(row);
        await RunAsync(0, "restore", "--at", "now", "--only", "shop/pvc");
        Assert.Equal("a new row", await File.ReadAllTextAsync(row, None));
    }

    [Fact]
    public async Task A_copy_with_held_pods_gives_none_a_node_until_its_namespace_is_released()
    {
        await UntilAsync(Resources.ServiceAccounts, "default", static o => o is not null);
        KubeObject pod = await CreateAsync(Resources.Pods, "Pod", "web", $$""" "spec":{"nodeName":"one",{{Pod}} } """);
        await RunAsync(0, "backup", "save");
        await using LoopbackServer copy = new();
        await RestoreCopyAsync(copy.Layout.DataDir, Backup, "--hold-pods");
        await copy.StartAsync();
        Assert.Equal("", (await copy.Client.GetAsync(Resources.Pods, pod.Key, None)).Spec.Text("nodeName"));

        JsonNode binding = JsonNode.Parse("""{"apiVersion":"v1","kind":"Binding","metadata":{"name":"web"},"target":{"name":"one"}}""")!;
        JsonNode pinned = JsonNode.Parse($$"""{"metadata":{"name":"pinned"},"spec":{"nodeName":"one",{{Pod}} } }""")!;
        Task BindAsync() => copy.Client.CreateAsync(Resources.Pods, pod.Key, binding, RequestOptions.For("binding"), None);
        Assert.Contains("holds its pods", (await Assert.ThrowsAsync<StatusException>(BindAsync)).Message);
        Assert.Contains("holds its pods",
            (await Assert.ThrowsAsync<StatusException>(() => copy.Client.CreateAsync(Resources.Pods, "shop", pinned, None))).Message);

        await copy.Client.PatchAsync(Resources.Namespaces, new ObjectKey("", "shop"), PatchKind.Merge,
            JsonNode.Parse("""{"metadata":{"labels":{"kapell.io/run-pods":"true"}}}""")!, None);
        await Wait.UntilAsync(async () => await Record.ExceptionAsync(BindAsync) is null);
    }

    [Fact]
    public async Task The_restore_of_a_lost_store_needs_no_phrase_and_keeps_the_newer_files_keys_and_settings()
    {
        await DatabaseAsync("present", "lost");
        await RunAsync(0, "backup", "save");
        await StopAndLoseStoreAsync();
        await File.WriteAllTextAsync(RowOf("present"), "newer", None);
        File.Delete(RowOf("lost"));
        Dictionary<string, string> settings = new() { ["node-name"] = "one", ["node-ip"] = "127.0.0.1", ["offline"] = "true" };
        new KeptFlags(_layout).Write(settings);
        await File.WriteAllTextAsync(_layout.PkiFile("sa.pub"), "rotated", None);
        await File.WriteAllTextAsync(_layout.PkiFile("sa.key"), "rotated", None);
        string[] flags = ["--at=now"];
        File.CreateSymbolicLink(_layout.Etcd, "absent");
        Assert.Contains("remove the link", await RunAsync(1, "restore", flags), StringComparison.Ordinal);
        File.Delete(_layout.Etcd);

        Assert.Contains("shop/lost has the backup's files, and its pod also uses shop/present", await RunAsync(0, "restore", flags));
        Assert.Equal(("newer", "saved"), (File.ReadAllText(RowOf("present")), File.ReadAllText(RowOf("lost"))));
        Assert.Equal(settings, new KeptFlags(_layout).Read());
        Assert.Equal("rotated", File.ReadAllText(_layout.PkiFile("sa.pub")));
        Assert.True(File.Exists(_layout.StaleTokensFile));

        // The folder's keys cannot read the backup's Secrets.
        string keys = _layout.PkiFile(Pki.ClusterPki.EncryptionFile), needed = File.ReadAllText(keys);
        await File.WriteAllTextAsync(keys, "older", None);
        Directory.Delete(_layout.Etcd, recursive: true);
        Assert.Contains("may not open its Secrets", await RunAsync(1, "restore", flags), StringComparison.Ordinal);
        File.Delete(_layout.PkiFile("sa.key"));
        Assert.Contains("sa.key is missing", await RunAsync(1, "restore", flags), StringComparison.Ordinal);
        await File.AppendAllTextAsync(_layout.PkiFile("ca.crt"), File.ReadAllText(_layout.PkiFile("etcd-ca.crt")), None);
        Assert.Contains("middle of a key rotation", await RunAsync(1, "restore", flags), StringComparison.Ordinal);
        Assert.Matches("(?s)rotate-authority.*epoch 3", await RunAsync(0, "restore", [.. flags, "--replace-keys"]));
        Assert.Equal(needed, File.ReadAllText(keys));
        Assert.Equal("rotated", File.ReadAllText(Directory.GetDirectories(_layout.DataDir, "pki.replaced-*").Single() + "/sa.pub"));
    }

    [Fact]
    public async Task A_whole_restore_replaces_all_claims_of_a_pod_or_none()
    {
        string[] claims = ["alone", "log", "rows"];
        await ClaimAsync("alone", "Delete", "saved");
        string file = await SaveDatabaseWithDamagedRowsAsync();
        Array.ForEach(claims, claim => File.WriteAllText(RowOf(claim), "newer"));

        string said = await RestoreWholeAsync(_layout.DataDir, file);

        Assert.Matches("(?s)pvc-log cannot be restored: its pod also uses shop/rows.*exit code 1", said);
        Assert.Equal(["saved", "newer", "newer"], claims.Select(RowOf).Select(File.ReadAllText));
        Assert.EndsWith("pvc-alone", Assert.Single(Directory.GetDirectories(_layout.Volumes, ".*")), StringComparison.Ordinal);
        Directory.Delete(_layout.Etcd, recursive: true);
        Assert.Contains("has moved the latest files of shop/alone", await RestoreWholeAsync(_layout.DataDir, file));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_claim_that_a_whole_restore_cannot_fill_starts_neither_empty_nor_beside_older_files(bool areDeleted)
    {
        string file = await SaveDatabaseWithDamagedRowsAsync();
        File.Delete(RowOf("rows"));
        foreach (string claim in areDeleted ? (string[])["log", "rows"] : [])
        {
            await File.WriteAllTextAsync(RowOf(claim), "newer", None);
            Assert.True(new DeletedVolumes(_layout.Volumes).TryKeep("pvc-" + claim, "", DateTimeOffset.UtcNow.AddDays(1)));
        }

        Assert.EndsWith("exit code 1\n", await RestoreWholeAsync(_layout.DataDir, file), StringComparison.Ordinal);

        Assert.Equal(areDeleted, Directory.Exists(Path.Combine(_layout.Volumes, "pvc-rows")));
        Assert.Equal(areDeleted ? "newer" : "saved", await File.ReadAllTextAsync(RowOf("log"), None));
    }

    [Fact]
    public async Task An_undo_prefers_the_folder_of_the_deletion_to_one_that_a_restore_has_left()
    {
        await ClaimAsync("db", "Delete", "saved");
        await RunAsync(0, "backup", "save");
        string uid = (await FindAsync(Resources.PersistentVolumeClaims, "db"))!.Uid;
        await File.WriteAllTextAsync(RowOf("db"), "newer", None);
        string backup = Path.Combine(_layout.Backups, "copy");
        File.Copy(Backup, backup);
        DateTimeOffset saved = DateTimeOffset.UtcNow;
        await Wait.UntilAsync(() => Task.FromResult(DateTimeOffset.UtcNow > saved.AddSeconds(1.1)));
        string moment = KubeTime.Format(saved.AddSeconds(1));
        await DeleteShopAsync();
        await _client.DeleteAsync(Resources.PersistentVolumes, KeyOf(Resources.PersistentVolumes, "pvc-db"), DeleteOptions.None, None);
        await UntilAsync(Resources.PersistentVolumes, "pvc-db", static volume => volume is null);
        Assert.True(new DeletedVolumes(_layout.Volumes).TryKeep("pvc-db", uid, DateTimeOffset.UtcNow.AddDays(1)));
        Directory.CreateDirectory(Path.Combine(_layout.Volumes, "pvc-db"));
        await File.WriteAllTextAsync(RowOf("db"), "saved", None);

        await RunAsync(0, "restore", backup, "--at", moment, "--only", "shop");

        Assert.Equal("newer", await File.ReadAllTextAsync(RowOf("db"), None));
    }

    [Fact]
    public async Task A_second_restore_on_a_new_machine_takes_the_newest_copy_of_a_volume()
    {
        string stick = Path.Combine(_folder.FullName, "stick");
        ClusterLayout next = new(Path.Combine(_folder.FullName, "next"));
        await ClaimAsync("db", "Delete", "last month");
        await RunAsync(0, "backup", "save", stick);
        await File.WriteAllTextAsync(Path.Combine(_layout.Volumes, "pvc-db", "row"), "yesterday", None);
        await RunAsync(0, "backup", "save");
        await CreateAsync(Resources.ConfigMaps, "ConfigMap", "later", ""); // Of two backups of one revision, a restore may take either.
        await RunAsync(0, "backup", "save", "--backup-volumes=false");
        await StopAndLoseStoreAsync();

        Assert.EndsWith("exit code 0\n", await RestoreWholeAsync(next.DataDir, stick), StringComparison.Ordinal);
        Directory.Delete(next.Etcd, recursive: true);
        string said = await RestoreWholeAsync(next.DataDir, _layout.Backups, "--at=now");

        Assert.True(said.Contains("and in no later backup") && said.EndsWith("exit code 0\n", StringComparison.Ordinal), said);
        Assert.Equal("yesterday", await File.ReadAllTextAsync(Path.Combine(next.Volumes, "pvc-db", "row"), None));
    }

    [Fact]
    public async Task A_claim_whose_volume_object_was_deleted_is_bound_again_to_its_present_files()
    {
        string row = Path.Combine(_layout.Volumes, "pvc-db", "row");
        await ClaimAsync("db", "Delete", "saved");
        await RunAsync(0, "backup", "save");
        await File.WriteAllTextAsync(row, "newer", None);
        await _client.DeleteAsync(Resources.PersistentVolumes, KeyOf(Resources.PersistentVolumes, "pvc-db"), DeleteOptions.None, None);
        await PatchAsync(Resources.PersistentVolumes, "pvc-db", """{"metadata":{"finalizers":null}}""");
        await UntilAsync(Resources.PersistentVolumeClaims, "db", static claim => claim!.Status.Text("phase") == "Lost");

        Assert.Contains("it is bound again", await RunAsync(0, "restore", Backup, "--only", "shop/pvc/db"), StringComparison.Ordinal);

        await UntilAsync(Resources.PersistentVolumeClaims, "db", static claim => claim!.Status.Text("phase") == "Bound");
        Assert.Equal("newer", await File.ReadAllTextAsync(row, None));
    }

    [Fact]
    public async Task The_retirement_of_keys_reissues_long_lived_tokens_and_names_an_immutable_one()
    {
        using ECDsa retired = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        string Issue(string name) => Convert.ToBase64String(Encoding.ASCII.GetBytes(Jwt.Sign(
            new JsonObject { ["kubernetes.io/serviceaccount/namespace"] = "shop", ["kubernetes.io/serviceaccount/secret.name"] = name },
            new TokenKey(retired))));
        static string With(string token) => $$""" "type":"kubernetes.io/service-account-token","data":{"token":"{{token}}"} """;
        string dead = Issue("plain");
        const string OfAccount = ""","annotations":{"kubernetes.io/service-account.name":"default"}""";
        await UntilAsync(Resources.ServiceAccounts, "default", static account => account is not null);
        await CreateAsync(Resources.Secrets, "Secret", "fixed", With(Issue("fixed")) + ""","immutable":true""", OfAccount);
        await CreateAsync(Resources.Secrets, "Secret", "plain", With(dead), OfAccount);
        await CreateAsync(Resources.Secrets, "Secret", "revoked", With("b2xk"), OfAccount);

        Keys.SecretTokens tokens = new(_client, _layout);
        List<string> said = [];

        Assert.Contains("shop/fixed", (await tokens.ReissueAsync(said.Add, None))?.Why, StringComparison.Ordinal);
        await UntilAsync(Resources.Secrets, "plain", secret => secret!.Root.Get("data").Text("token") is [_, ..] token && token != dead);
        await tokens.ReissueAsync(said.Add, None);
        Assert.Contains("shop/plain gets a new token", Assert.Single(said), StringComparison.Ordinal);
        Assert.Equal("b2xk", (await FindAsync(Resources.Secrets, "revoked"))?.Root.Get("data").Text("token"));
    }

    private static ObjectKey KeyOf(GroupVersionResource resource, string name) =>
        new(resource.Resource is "namespaces" or "persistentvolumes" ? "" : "shop", name);

    private BackupKeeper Keeper() => new(_layout, "one", _options.EtcdPort, static _ => { }, TimeProvider.System);

    private async Task<string> RunAsync(int code, string command, params string[] args)
    {
        using StringWriter output = new();
        int found = await Program.RunAsync(command, [.. args, "--data-dir", _layout.DataDir], output, output);
        Assert.True(found == code, $"exit code {found}: {output}");
        return output.ToString();
    }

    private Task<string> RestoreCopyAsync(string folder, string source, string flag) => TestKit.TestProcess.RunAsync("env",
        $"KAPELL_RECOVERY_PHRASE={BackupPhrase.Ensure(_layout)}", TestKit.Programs.Kapell,
        "restore", source, flag, "--copy", "--node-name=one", "--node-ip=127.0.0.1", "--data-dir", folder);

    private Task<string> RestoreWholeAsync(string folder, params string[] args) => TestKit.TestProcess.RunAsync("env",
        [$"KAPELL_RECOVERY_PHRASE={BackupPhrase.Ensure(_layout)}", "sh", "-c", "\"$@\" 2>&1; echo exit code $?", "sh",
            TestKit.Programs.Kapell, "restore", .. args, "--node-name=one", "--node-ip=127.0.0.1", "--data-dir", folder]);

    private string RowOf(string claim) => Path.Combine(_layout.Volumes, "pvc-" + claim, "row");

    private async Task DatabaseAsync(string first, string second)
    {
        await ClaimAsync(first, "Delete", "saved");
        await ClaimAsync(second, "Delete", "saved");
        await CreateAsync(Resources.Deployments, "Deployment", "db", "\"spec\":{" + Workload.Replace(Pod, Pod + $$"""
            ,"volumes":[{"name":"a","persistentVolumeClaim":{"claimName":"{{first}}"} },
              {"name":"b","persistentVolumeClaim":{"claimName":"{{second}}"} }]
            """, StringComparison.Ordinal) + "}");
    }

    private async Task<string> SaveDatabaseWithDamagedRowsAsync()
    {
        await DatabaseAsync("log", "rows");
        string file = Path.Combine(_folder.FullName, "whole");
        await RunAsync(0, "backup", "save", file);
        await StopAndLoseStoreAsync();
        byte[] backup = await File.ReadAllBytesAsync(file, None);
        backup[^1] ^= 1;
        await File.WriteAllBytesAsync(file, backup, None);
        return file;
    }

    private async Task StopAndLoseStoreAsync()
    {
        await _host.DisposeAsync();
        _host = new ClusterHost(_options, new NoNodes(), TimeProvider.System, TextWriter.Null);
        Directory.Delete(_layout.Etcd, recursive: true);
    }

    private async Task DeleteShopAsync()
    {
        await _client.DeleteAsync(Resources.Namespaces, new ObjectKey("", "shop"), DeleteOptions.None, None);
        await UntilAsync(Resources.Namespaces, "shop", static o => o is null);
    }

    private async Task ClaimAsync(string name, string policy, string? row)
    {
        string path = Path.Combine(_layout.Volumes, "pvc-" + name);
        if (row is not null)
        {
            await File.WriteAllTextAsync(Path.Combine(Directory.CreateDirectory(path).FullName, "row"), row, None);
        }

        await CreateAsync(Resources.PersistentVolumes, "PersistentVolume", "pvc-" + name, $$"""
            "spec":{"capacity":{"storage":"1Mi"},"accessModes":["ReadWriteOnce"],"persistentVolumeReclaimPolicy":"{{policy}}",
              "local":{"path":"{{path}}"},"nodeAffinity":{"required":{"nodeSelectorTerms":[{"matchExpressions":[
                {"key":"kubernetes.io/hostname","operator":"In","values":["one"]}]}]} } }
            """, ""","annotations":{"pv.kubernetes.io/provisioned-by":"kapell.io/local-path"}""");
        await CreateAsync(Resources.PersistentVolumeClaims, "PersistentVolumeClaim", name,
            $$""" "spec":{"volumeName":"pvc-{{name}}","accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Mi"} } } """);
        await UntilAsync(Resources.PersistentVolumeClaims, name, static o => o!.Status.Text("phase") == "Bound");
    }

    private Task<KubeObject> CreateAsync(GroupVersionResource resource, string kind, string name, string fields, string metadata = "") =>
        _client.CreateAsync(resource, KeyOf(resource, name).Namespace, JsonNode.Parse($$"""
            {"apiVersion":"{{resource.ApiVersion}}","kind":"{{kind}}","metadata":{"name":"{{name}}"{{metadata}} }{{(fields.Length > 0 ? "," : "")}}
             {{fields}} }
            """)!, None);

    private Task<KubeObject> PatchAsync(GroupVersionResource resource, string name, string patch, string subresource = "") =>
        _client.PatchAsync(resource, KeyOf(resource, name), PatchKind.Merge, JsonNode.Parse(patch)!, RequestOptions.For(subresource), None);

    private Task<KubeObject?> FindAsync(GroupVersionResource resource, string name) =>
        BackupObjects.FindAsync(_client, resource, KeyOf(resource, name), None);

    private async Task UntilAsync(GroupVersionResource resource, string name, Func<KubeObject?, bool> holds)
    {
        await Wait.ForAsync(() => FindAsync(resource, name), holds, static found => $"{found?.Root}", what: $"{resource.Resource}/{name}");
    }
}

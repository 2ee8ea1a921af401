using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary><c>kapell volumes</c> and <c>kapell remove --move-volumes</c>, on a pod that writes to two of its three claims.</summary>
[Trait(Suite.Name, Suite.Quick)]
[Collection(Lanes.QuickVolumes)]
public sealed class VolumeMoveTests
{
    private const string Writer = """
        apiVersion: apps/v1
        kind: StatefulSet
        metadata: {name: db}
        spec:
          selector: {matchLabels: {app: db}}
          template:
            metadata: {labels: {app: db}}
            spec:
              affinity:
                nodeAffinity:
                  preferredDuringSchedulingIgnoredDuringExecution:
                  - {weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node1]}]}}
              containers:
              - name: a
                image: busybox
                volumeMounts: [{name: rows, mountPath: /rows}, {name: log, mountPath: /log}, {name: tmp, mountPath: /cache}]
                command:
                - sh
                - -c
                - |
                  trap exit TERM; touch /rows/file /log/file
                  while :; do for file in /log/file /rows/file; do echo $(($(wc -l <$file) + 1)) >>$file; done; usleep 200000; done
          volumeClaimTemplates:
          - metadata: {name: rows, annotations: {kapell.io/backup: 1m}}
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
          - metadata: {name: tmp, annotations: {kapell.io/backup: never}}
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
          - metadata: {name: log}
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
        """;

    /// <summary>The arguments of <c>kubectl patch</c> that hold a volume, as a killed command does.</summary>
    private const string Hold = """
        --type json -p '[{"op": "add", "path": "/spec/nodeAffinity/required/nodeSelectorTerms/0/matchExpressions/-",
          "value": {"key": "kapell.io/held-by", "operator": "In", "values": ["ended"]}}]'
        """;

    private const string Place = "kubectl get pod db-0 -o 'jsonpath={.spec.nodeName} {.status.containerStatuses[0].ready}'";
    private const string Folders = "ls /var/lib/kapell/volumes | wc -l";
    private const string OldestCopy = "kapell volumes -o json | grep -o '\"time\":\"[^\"]*' | cut -d'\"' -f4 | sort | head -1";
    private const string Mark = "kubectl exec db-0 -- cat /rows/mark";

    [Fact]
    public async Task A_pods_claims_move_go_back_in_time_and_outlive_their_node()
    {
        await using MachineLab lab = new();
        await lab.UpAsync(nodes: 1);
        (Shell server, Shell node) = (lab.On("server"), lab.On("node1"));
        await server.UntilAsync("kubectl wait --for=condition=Ready node/node1");
        await server.ApplyAsync(Writer);
        await server.UntilAsync("^node1 true$", Place);
        await server.RunAsync("kubectl exec db-0 -- sh -c 'echo first >/rows/mark'");

        await LivingVolumesMoveAsync(server, node);
        await AKilledMoveIsNamedAndCalledOffAsync(server, node);
        await AnUndoFindsAMovedVolumeAsync(server, node);
        await ACopyIsRestoredAsync(server, node);
        await AReplacedFolderRestartsItsContainersAsync(server, node);
        await ADeletedFolderStopsItsPodUntilItIsRestoredAsync(server, node);
        await ADeadNodesVolumesComeFromTheirCopyAsync(lab, server);
        await AServerOfAnotherNameTakesTheRestoredVolumesAsync(server);
    }

    [Fact]
    public async Task A_claim_follows_its_folder_and_returns_from_a_file_once_its_node_is_removed()
    {
        const string Outdated = @"kubectl get pv -o 'jsonpath={.items[0].metadata.annotations.kapell\.io/old-copy-on}'";
        const string Restore = "kapell restore /tmp/left.backup --only default/pvc/left";
        await using MachineLab lab = new();
        await lab.UpAsync(nodes: 2);
        Shell server = lab.On("server");
        await server.UntilAsync("kubectl wait --for=condition=Ready node/node1 node/node2");
        await server.ApplyAsync("""
            {apiVersion: v1, kind: PersistentVolumeClaim,
              metadata: {name: left, annotations: {volume.kubernetes.io/selected-node: server}},
              spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
            """);
        await server.RunAsync("kubectl wait --for=jsonpath={.status.phase}=Bound pvc/left --timeout=3m");
        await server.RunAsync("cd /var/lib/kapell/volumes/pvc-* && echo kept >file");
        await server.UntilAsync("kapell volumes move default/left node1");
        await server.SaysAsync("^$", Outdated);

        // After a restore to before a move, another node has the folder.
        string folder = (await lab.On("node1").RunAsync("cd /var/lib/kapell/volumes/pvc-* && pwd && rm -r $PWD")).Trim();
        await lab.On("node2").RunAsync($"mkdir -p {folder} && echo kept >{folder}/file");
        await server.RefusesAsync("move default/left node2 takes the folder that is there", "kapell volumes move default/left server");

        // The same after a restore to the middle of a move, which status offers to call off.
        await server.RunAsync($"kubectl patch $(kubectl get pv -oname) {Hold}");
        await server.RefusesAsync("move default/left node2 takes the folder that is there", "kapell volumes move default/left node1");
        await server.UntilAsync("kapell volumes move default/left node2 --yes");
        await server.RunAsync("kapell backup save /tmp/left.backup --backup-volumes");

        await lab.LabAsync("kill", "node2");
        await server.RefusesAsync("first kapell remove node2 --abandon-volumes", Restore);

        // After a restore to before a move, the claim's node may be gone for good.
        await lab.On("node1").RunAsync($"mkdir {folder} && echo moved >{folder}/file");
        await server.SaysAsync("goes to node1 with the files that are there", "kapell remove node2 --move-volumes --dry-run");
        await lab.On("node1").RunAsync($"rm -r {folder}");

        await server.RunAsync("kapell remove node2 --abandon-volumes");
        await server.SaysAsync("node2 is removed, so its files come from the backup to server", Restore);
        await server.SaysAsync("^kept$", "cat /var/lib/kapell/volumes/*/file");
        await server.RunAsync("kapell volumes move default/left node1");
        await server.SaysAsync("^node2$", Outdated);
    }

    [Fact]
    public async Task A_pods_claims_stay_together_and_of_one_moment()
    {
        const string Undo = "kapell restore --at $(cat /tmp/at) --only default";
        const string Scratch =
            "{name: a, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}}}";
        await using MachineLab lab = new();
        await lab.UpAsync(nodes: 1);
        Shell server = lab.On("server");
        await server.UntilAsync("kubectl wait --for=condition=Ready node/node1");
        await server.ApplyAsync(Writer.Replace("{kapell.io/backup: never}", "{}", StringComparison.Ordinal)
            .Replace("containers:", $"volumes: [{Scratch}]\n      containers:", StringComparison.Ordinal)
            .Replace("volumeMounts: [", "volumeMounts: [{name: a, mountPath: /a}, ", StringComparison.Ordinal));
        await server.UntilAsync("^node1 true$", Place);

        // The claim tmp and the ephemeral one are empty, which is no fault of a backup.
        await server.RunAsync("kubectl exec db-0 -- sh -c 'echo saved >/rows/mark; touch /log/sign'");
        await server.UntilAsync("kapell backup save --backup-volumes");
        Assert.DoesNotContain("one moment", await server.RunAsync("kapell backup save --backup-volumes 2>&1"), StringComparison.Ordinal);
        await server.RunAsync("kapell backup verify && sleep 2 && date -u +%FT%TZ >/tmp/at && sleep 1");

        await server.RunAsync("kubectl scale statefulset db --replicas=0 && kubectl wait --for=delete pod/db-0 --timeout=3m");

        // The claims of a stopped pod are copied together too, with the period of one of them.
        await server.SaysAsync("default/log-db-0 +node1 +0Mi +1Gi +1m ", "kapell volumes");
        string stopped = (await server.RunAsync("sleep 1; date -u +%FT%TZ")).Trim();
        await server.UntilAsync($"[ \"$({OldestCopy})\" \\> {stopped} ]");
        await server.SaysAsync("log-db-0 goes from node1 to server", "kapell volumes move default/rows-db-0 server");

        // Without their workload, they get one more copy together.
        string deleted = (await server.RunAsync("date -u +%FT%TZ; sleep 1; kubectl delete statefulset db >/dev/null")).Trim();
        await server.UntilAsync($"[ \"$({OldestCopy})\" \\> {deleted} ]");
        await server.RunAsync("kubectl delete pvc --all && kubectl wait --for=delete pv --all --timeout=3m");

        // A kept folder is taken before the backup's files of another claim can fill its disk.
        await server.RunAsync("cd /var/lib/kapell/volumes && dirname .deleted/*/sign >/tmp/log && mv $(cat /tmp/log) ../aside");
        await server.SaysAsync("(?s)rows-db-0: with its files as they were.*log-db-0: with its files from the backup",
            Undo + " --files=newest --dry-run");
        await server.RunAsync("cd /var/lib/kapell/volumes && mv ../aside $(cat /tmp/log) && rm -r $(dirname .deleted/*/mark)");

        await server.RefusesAsync("(?s)has kept only the files of default/log-db-0.*rows-db-0 .*could make a node erase", Undo);
        await server.SaysAsync("^0$", "kubectl get statefulsets -o name | wc -l");
        await server.RunAsync(Undo + " --files=backup");
        await server.UntilAsync("^server true$", Place);
        await server.SaysAsync("^saved$", Mark);
    }

    [Fact]
    public async Task Neither_an_undo_nor_a_dead_node_costs_the_folder_that_a_node_has_kept()
    {
        const string Undo = "kapell restore --at $(cat /tmp/at) --only ";
        await using MachineLab lab = new();
        await lab.UpAsync(nodes: 1);
        (Shell server, Shell node) = (lab.On("server"), lab.On("node1"));
        await server.UntilAsync("kubectl wait --for=condition=Ready node/node1");
        async Task<string> CreateAsync(string name, string period, int mebibytes)
        {
            await server.RunAsync($"kubectl create namespace {name}");
            await server.ApplyAsync($$$"""
                {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: {{{name}}},
                  annotations: {volume.kubernetes.io/selected-node: node1, kapell.io/backup: {{{period}}} }},
                  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi} } } }
                """);
            await server.RunAsync($"kubectl wait -n {name} --for=jsonpath={{.status.phase}}=Bound pvc/data --timeout=3m");
            string volume = (await server.RunAsync($"kubectl get -n {name} pvc data -o 'jsonpath={{.spec.volumeName}}'")).Trim();
            await node.RunAsync($"cd /var/lib/kapell/volumes/{volume} && echo {name} >{name} && head -c {mebibytes}M /dev/urandom >big");
            return $"/var/lib/kapell/volumes/{volume}";
        }

        string photos = await CreateAsync("photos", "6h", mebibytes: 60);
        string orders = await CreateAsync("orders", "never", mebibytes: 10);
        await server.UntilAsync("kapell backup save --backup-volumes");
        await server.RunAsync("sleep 2 && date -u +%FT%TZ >/tmp/at && sleep 1");
        await server.RunAsync("kubectl delete namespace photos orders && kubectl wait --for=delete pv --all --timeout=3m");

        // The node has erased the photos, and has 30 MiB beyond its reserve.
        await node.RunAsync("""
            cd /var/lib/kapell/volumes && rm -r $(dirname .deleted/*/photos) && sync -f .
            set -- $(df -B1M --output=size,avail . | tail -1); fallocate -l $(($2 - $1 / 4 - 30))M ../filler
            """);
        await server.RefusesAsync("erase those that it has kept of the deleted claim orders/data", Undo + "photos");
        await server.RefusesAsync("kept of the deleted claim orders/data", Undo + "photos --files=backup");
        await server.SaysAsync("as they were when it was deleted", Undo + "orders");
        foreach ((Shell full, string name) in ((Shell, string)[])[(node, "node1"), (server, "server")])
        {
            await full.RunAsync("""
                cd /var/lib/kapell; set -- $(df -B1M --output=size,avail . | tail -1); fallocate -l $(($2 - $1 * 15 / 100 - 50))M tight
                """);
            await server.RefusesAsync($"that the disk of {name} can spare", Undo + "photos");
            await full.RunAsync("rm /var/lib/kapell/tight");
        }

        await server.SaysAsync("from the backup, on node1", Undo + "photos");
        await node.SaysAsync("^photos orders$", $"rm /var/lib/kapell/filler; cat {photos}/photos {orders}/orders | xargs");

        // The target of two moves dies before the next backup.
        await server.RunAsync("kubectl wait -A --for=jsonpath={.status.phase}=Bound pvc --all --timeout=3m");
        await server.RunAsync("kapell volumes move photos/data server && kapell volumes move orders/data server");
        await server.RunAsync($"echo later | tee {photos}/photos >{orders}/orders");
        await server.RunAsync("kapell volumes move photos/data node1 && kapell volumes move orders/data node1");
        await lab.LabAsync("kill", "node1");
        await server.SaysAsync("orders/data goes to server as of its move from server", "kapell remove node1 --move-volumes --yes");
        await server.SaysAsync("^later later$", $"cat {photos}/photos {orders}/orders | xargs");
    }

    [Fact]
    public async Task A_whole_restore_finds_the_volumes_that_were_moved_or_deleted_after_the_backup()
    {
        await using MachineLab lab = new();
        await lab.UpAsync(nodes: 1);
        Shell server = lab.On("server");
        await server.UntilAsync("kubectl wait --for=condition=Ready node/node1");
        await server.ApplyAsync("""
            {apiVersion: v1, kind: PersistentVolumeClaim,
              metadata: {name: moved, annotations: {volume.kubernetes.io/selected-node: node1}},
              spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
            """);
        await server.RunAsync("kubectl wait --for=jsonpath={.status.phase}=Bound pvc/moved --timeout=3m");
        await lab.On("node1").RunAsync("cd /var/lib/kapell/volumes/pvc-* && echo moved >file");
        await server.ApplyAsync(Writer.Replace("kapell.io/backup: 1m", "", StringComparison.Ordinal));
        await server.UntilAsync("^node1 true$", Place);
        await server.UntilAsync("kapell backup save --backup-volumes");
        await server.RunAsync("kapell volumes move default/moved server && kubectl exec db-0 -- sh -c 'echo unsaved >/rows/mark'");

        // A restore reaches the change log's last record before its time.
        for (int records = 0; records < 2; records++)
        {
            await server.RunAsync("touch /tmp/seen");
            await server.UntilAsync("find /var/lib/kapell/backups -name '*.log' -newer /tmp/seen | grep .");
        }

        string before = (await server.RunAsync("sleep 1; date -u +%FT%TZ; sleep 1")).Trim();

        await server.RunAsync("kubectl delete pvc rows-db-0 --wait=false");
        await server.RefusesAsync("would end as soon as its pod stops", "kapell volumes move default/log-db-0 server");
        await server.RefusesAsync("would end as soon as its pod stops", "kapell volumes restore default/rows-db-0 --alone --yes");
        await server.RunAsync("kubectl delete statefulset db");
        await lab.On("node1").UntilAsync("ls /var/lib/kapell/volumes/.deleted/*/mark");

        await server.RunAsync("kapell down --now && rm -r /var/lib/kapell/etcd /var/lib/kapell/volumes/pvc-*");
        await server.SaysAsync($"kapell restore SOURCE --at {before} --only default/pvc/log-db-0",
            $"KAPELL_RECOVERY_PHRASE=$(cat /var/lib/kapell/pki/recovery-phrase) kapell restore --at {before}");
        await server.SaysAsync("^moved$", "cat /var/lib/kapell/volumes/*/file");
        await server.RunAsync($"kapell up {MachineLab.StartFlags}");
        await server.UntilAsync("^unsaved$", Mark);
    }

    [Fact]
    public async Task A_whole_restore_stops_the_pods_of_its_volumes_and_a_second_one_finds_their_files()
    {
        const string Restore = "mv /var/lib/kapell/etcd $(mktemp -ud /var/lib/kapell/etcd.XXXX) && "
            + "KAPELL_RECOVERY_PHRASE=$(cat /var/lib/kapell/pki/recovery-phrase) kapell restore";
        await using MachineLab lab = new();
        await lab.UpAsync(nodes: 0);
        Shell server = lab.On("server");
        await server.ApplyAsync(Writer.Replace("kapell.io/backup: 1m", "", StringComparison.Ordinal));
        await server.UntilAsync("^server true$", Place);
        await server.UntilAsync("kapell backup save --backup-volumes");
        await server.RunAsync("kubectl exec db-0 -- sh -c 'echo unsaved >/rows/mark'");
        await lab.SignalAsync("server", "KILL");

        const string Newest = " $(ls /var/lib/kapell/backups/*.backup | tail -1)";
        await server.RunAsync("cd $(dirname /var/lib/kapell/volumes/*/mark) && mkdir share && mount -t tmpfs share share");
        await server.RefusesAsync("(?s)the pods are stopped.*share is a mount point.*both keep their files", Restore + Newest);
        await server.RunAsync("umount /var/lib/kapell/volumes/pvc-*/share");

        await server.RunAsync(Restore + Newest);
        await server.RunAsync("! pgrep -f '^sh -c trap exit' && ! ls /var/lib/kapell/volumes/*/mark");
        await server.SaysAsync("has the files again", Restore + " --at now");

        await server.RunAsync($"kapell up {MachineLab.StartFlags}");
        await server.UntilAsync("^unsaved$", Mark);
    }

    private static async Task AServerOfAnotherNameTakesTheRestoredVolumesAsync(Shell server)
    {
        await server.RunAsync("kapell backup save /tmp/last.backup --backup-volumes && cp /var/lib/kapell/pki/recovery-phrase /tmp/phrase");
        await server.RunAsync(MachineLab.Wipe);
        await server.SaysAsync("kapell remove server --move-volumes takes them",
            "KAPELL_RECOVERY_PHRASE=$(cat /tmp/phrase) kapell restore /tmp/last.backup --node-name fresh");
        await server.RunAsync($"mkdir /var/lib/kapell/volumes/.receiving-pvc-left && kapell up {MachineLab.StartFlags} --node-name fresh");
        await server.UntilAsync("! test -e /var/lib/kapell/volumes/.receiving-pvc-left");

        await server.RunAsync("kubectl delete node server"); // kapell remove would also rotate the keys, which takes a minute.
        await server.UntilAsync("kapell volumes move default/rows-db-0 fresh --dry-run"); // A new node is tainted at first.
        await server.SaysAsync("with the files that are there", "kapell volumes move default/rows-db-0 fresh --yes");
        await server.SaysAsync("^last$", Mark);

        // A server that has never invited a machine lacks this role.
        await server.RunAsync("kubectl delete clusterrole kapell:joined-nodes");
        await server.UntilAsync("kapell backup save --backup-volumes");
        await server.RunAsync("kubectl exec db-0 -- rm /rows/mark && kapell volumes restore default/rows-db-0 --alone --yes");
        await server.SaysAsync("^last$", Mark);
    }

    private static async Task LivingVolumesMoveAsync(Shell server, Shell node)
    {
        await server.RunAsync("kubectl cordon server");
        await server.RefusesAsync("server: it is cordoned", "kapell volumes move default/rows-db-0 server");
        await server.RunAsync("kubectl uncordon server");
        await server.SaysAsync("log-db-0 goes from node1 to server", "kapell volumes move default/rows-db-0 server");
        await server.SaysAsync("^server true$", Place);
        await server.SaysAsync("^first$", Mark);
        await node.UntilAsync("^0$", Folders);
        await server.UntilAsync("volumes +no recent copy on another machine .*default/log-db-0, default/rows-db-0", "kapell status");

        await server.RunAsync("kubectl exec db-0 -- sh -c 'echo second >/rows/mark' && kapell volumes move default/log-db-0 node1");
        await server.SaysAsync("^second$", Mark);
        await server.UntilAsync("^0$", Folders);
    }

    private static async Task AKilledMoveIsNamedAndCalledOffAsync(Shell server, Shell node)
    {
        await KillWhileHoldingAsync(server, "kapell volumes move default/rows-db-0 server");
        await server.UntilRefusesAsync("next: kapell volumes move default/(log|rows|tmp)-db-0 node1;", "kapell status");
        await server.RunAsync("kapell volumes move default/rows-db-0 node1");
        await server.UntilAsync("^node1 true$", Place);
        await node.SaysAsync("^3$", Folders);
    }

    /// <summary>The pod's end waits for a finalizer, so the kill comes while the claims are held.</summary>
    private static async Task KillWhileHoldingAsync(Shell server, string command) => await server.RunAsync($$$"""
        kubectl patch pod db-0 -p '{"metadata": {"finalizers": ["test/hold"]}}'
        {{{command}}} & holder=$!
        until kubectl get pod db-0 -o 'jsonpath={.metadata.deletionTimestamp}' | grep -q .; do sleep 0.1; done
        kill -KILL $holder; kubectl patch pod db-0 -p '{"metadata": {"finalizers": null}}'
        """);

    private static async Task AnUndoFindsAMovedVolumeAsync(Shell server, Shell node)
    {
        await server.ApplyAsync("""
            {apiVersion: v1, kind: PersistentVolumeClaim,
              metadata: {name: undone, annotations: {volume.kubernetes.io/selected-node: server}},
              spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
            """);
        await server.RunAsync("kubectl wait --for=jsonpath={.status.phase}=Bound pvc/undone --timeout=3m");
        string volume = (await server.RunAsync("kubectl get pvc undone -o 'jsonpath={.spec.volumeName}'")).Trim();
        string file = $"/var/lib/kapell/volumes/{volume}/undone";
        await server.ApplyAsync("""
            {apiVersion: batch/v1, kind: CronJob, metadata: {name: nightly}, spec: {suspend: true, schedule: '@daily', jobTemplate: {spec: {
              template: {spec: {restartPolicy: Never, nodeSelector: {kubernetes.io/hostname: server},
                containers: [{name: a, image: busybox}], volumes: [{name: v, persistentVolumeClaim: {claimName: undone}}]}}}}}}
            """);
        await server.RefusesAsync("the pod of nightly selects other nodes", "kapell volumes move default/undone node1");
        await server.RunAsync("kubectl delete cronjob nightly");
        await server.RunAsync($"echo before >{file} && kapell backup save /tmp/before.backup && kapell volumes move default/undone node1");
        await node.RunAsync($"echo after >{file}");
        await server.RunAsync($"kubectl delete pvc undone && kubectl wait --for=delete pv/{volume} --timeout=3m");
        await server.SaysAsync("when it was deleted, on node1", "kapell restore /tmp/before.backup --only default/pvc/undone");
        await node.SaysAsync("^after$", $"cat {file}");
        await server.RunAsync("kubectl wait --for=jsonpath={.status.phase}=Bound pvc/undone --timeout=3m && kubectl delete pvc undone");
    }

    private static async Task ACopyIsRestoredAsync(Shell server, Shell node)
    {
        await server.UntilAsync("kapell backup save --backup-volumes");
        string before = await server.RunAsync("sleep 1; date -u +%FT%TZ; sleep 1; kubectl exec db-0 -- sh -c 'echo third >/rows/mark'");
        string restore = $"kapell volumes restore default/rows-db-0 --at {before.Trim()}";
        await server.RunAsync(restore + " --to earlier && kubectl wait --for=jsonpath={.status.phase}=Bound pvc/earlier --timeout=3m");
        await node.SaysAsync("^second third$", "cat /var/lib/kapell/volumes/*/mark | sort | xargs");
        await server.RefusesAsync("default/earlier exists", restore + " --to earlier");
        string foreign = (await server.RunAsync("kubectl get pvc log-db-0 -o 'jsonpath={.spec.volumeName}'")).Trim();
        await server.ApplyAsync($$"""
            {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: forged, annotations: {kapell.io/unfilled: 'true'} },
              spec: {volumeName: {{foreign}}, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi} } } }
            """);
        await server.RefusesAsync("default/forged exists", restore + " --to forged");
        await server.RefusesAsync("without a namespace", restore + " --to other/earlier");
        await server.RunAsync("""kubectl patch pvc earlier -p '{"spec": {"resources": {"requests": {"storage": "9Gi"}}}}'""");
        await server.RunAsync("kubectl wait --for=jsonpath={.status.capacity.storage}=9Gi pvc/earlier --timeout=3m");
        await server.RunAsync("kubectl delete pvc earlier forged");

        await server.RefusesAsync("kapell volumes restore default/rows-db-0 default/log-db-0,", restore + " --yes");
        restore += " default/log-db-0";
        await server.RunAsync("kubectl exec db-0 -- touch /log/later && kubectl cordon node1");
        await server.RefusesAsync("could not start again on node1: it is cordoned", restore + " --yes");
        await server.RunAsync("kubectl uncordon node1");
        await server.UntilAsync(restore + " --dry-run");
        await server.RefusesAsync("nothing was changed", restore + " </dev/null");

        // No move ends the hold of a killed restore, whose claims may have files of two moments.
        await KillWhileHoldingAsync(server, restore + " --yes");
        await server.UntilRefusesAsync("next: kapell volumes restore default/rows-db-0 default/log-db-0 --at", "kapell status");
        await server.RefusesAsync("a restore of .* has not ended", "kapell volumes move default/rows-db-0 server");
        await server.RefusesAsync("a restore of .* has not ended", "kapell volumes move default/rows-db-0 node1");

        // A restore of the whole cluster would end that hold too. So a node changes the first claim only if it can change the second.
        string obstacle = $"/var/lib/kapell/volumes/{foreign}/obstacle";
        await node.RunAsync($"mkdir {obstacle} && mount -t tmpfs none {obstacle}");
        await server.RefusesAsync("obstacle is a mount point", restore + " --yes");
        await node.RunAsync($"umount {obstacle} && grep -x third /var/lib/kapell/volumes/*/mark");
        await server.RunAsync(restore + " --yes");
        await server.UntilAsync("^second$", Mark);
        await server.RunAsync("kubectl exec db-0 -- test ! -e /log/later");
        await node.RunAsync("grep -x third /var/lib/kapell/volumes/.deleted/*/mark");
        await server.UntilAsync("^3$", "kubectl get pv -o name | wc -l");
    }

    private static async Task AReplacedFolderRestartsItsContainersAsync(Shell server, Shell node)
    {
        string volume = (await server.RunAsync("kubectl get pvc tmp-db-0 -o 'jsonpath={.spec.volumeName}'")).Trim();
        await node.RunAsync($"cd /var/lib/kapell/volumes && cp -a {volume} ../new && touch ../new/new");
        await node.RunAsync($"cd /var/lib/kapell/volumes && mv {volume} ../old && mv ../new {volume}");
        await server.UntilAsync("kubectl annotate pod db-0 --overwrite poke=$(date +%s) && kubectl exec db-0 -- rm /cache/new");
        await server.UntilAsync($"{volume} was replaced", "kubectl get events");
        await node.RunAsync("rm -r /var/lib/kapell/old");
    }

    private static async Task ADeletedFolderStopsItsPodUntilItIsRestoredAsync(Shell server, Shell node)
    {
        string volume = (await server.RunAsync("kubectl get pvc rows-db-0 -o 'jsonpath={.spec.volumeName}'")).Trim();
        await server.UntilAsync("kapell backup save --backup-volumes");
        await node.UntilAsync($"rm -r /var/lib/kapell/volumes/{volume}");
        await server.RunAsync("kubectl annotate pod db-0 sync=now");
        await server.UntilRefusesAsync("had the files of the claim default/rows-db-0", "kapell status");

        // The log has no partner of its moment now, so no restore may take this copy for whole.
        await server.RefusesAsync("another claim of its pod has lost its folder", "kapell backup save --backup-volumes");
        await server.RunAsync("kapell volumes restore default/rows-db-0 default/log-db-0 --yes");
        await server.UntilAsync("^second$", Mark);
    }

    private static async Task ADeadNodesVolumesComeFromTheirCopyAsync(MachineLab lab, Shell server)
    {
        await server.RunAsync("kubectl exec db-0 -- sh -c 'echo last >/rows/mark'");
        await server.RunAsync("kubectl annotate pvc rows-db-0 kapell.io/backup=soon --overwrite");
        await server.UntilRefusesAsync("kapell.io/backup of the claim default/rows-db-0 is invalid", "kapell status");
        await server.RunAsync("kubectl annotate pvc rows-db-0 kapell.io/backup=1m --overwrite");
        string written = await server.RunAsync("date -u +%FT%TZ");
        await server.UntilAsync($"[ \"$({OldestCopy})\" \\> {written.Trim()} ]");
        await server.SaysAsync("default/rows-db-0 +node1 +0Mi +1Gi +1m +\\d+ (s|min) old on server$", "kapell volumes");

        await server.SaysAsync("^last$", """
            export KAPELL_RECOVERY_PHRASE=$(cat /var/lib/kapell/pki/recovery-phrase)
            kapell restore /var/lib/kapell/backups --at now --copy --data-dir /tmp/copy >/dev/null && cat /tmp/copy/volumes/*/mark
            """);
        await server.SaysAsync("with volumes", "kapell backup save");

        // A claim that has never had a file does not stop the removal.
        await server.ApplyAsync("""
            {apiVersion: v1, kind: PersistentVolumeClaim,
              metadata: {name: unused, annotations: {volume.kubernetes.io/selected-node: node1}},
              spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
            """);
        await server.RunAsync("kubectl wait --for=jsonpath={.status.phase}=Bound pvc/unused --timeout=3m");
        await server.UntilAsync("kapell backup save --backup-volumes");
        await lab.On("node1").RunAsync("cd /var/lib/kapell/volumes; for one in pvc-*; do echo late >$one/only-here; done; sync -f .");

        await lab.LabAsync("kill", "node1");
        await server.RefusesAsync("--move-volumes", "kapell remove node1");
        await server.RefusesAsync("ago; what was written on node1 since then is lost", "kapell remove node1 --move-volumes </dev/null");

        // A killed move has delivered one claim, whose files would not fit the copy of the other.
        await server.RunAsync($$"""
            volume=$(kubectl get pvc rows-db-0 -o 'jsonpath={.spec.volumeName}')
            kubectl patch pv $volume {{Hold}}
            mkdir /var/lib/kapell/volumes/$volume && echo received >/var/lib/kapell/volumes/$volume/mark
            """);
        await server.SaysAsync("tmp-db-0 has no copy, and starts EMPTY on server", "kapell remove node1 --move-volumes --yes");
        await server.SaysAsync("^server true$", Place);
        await server.SaysAsync("^last$", Mark);
        await server.UntilAsync("kapell status");

        // The machine was only off, and its folders have files that no copy has.
        Shell repaired = lab.On("node1");
        await new Shell("env").RefusesAsync("node1 was removed", $"'{Programs.Kapell}' lab start --name {lab.Name} node1");
        await repaired.RunAsync($"{(await server.RunAsync("kapell invite")).Trim()} {MachineLab.StartFlags}");
        await repaired.UntilAsync("^4$", "cat /var/lib/kapell/volumes/.replaced-*/only-here | wc -l");
        await repaired.SaysAsync("4 folders with the former files of a volume", "kapell status");
        await repaired.RunAsync("kapell down --now");
        await server.RunAsync("kubectl delete node/node1 pvc/unused");
        await server.UntilAsync("^3$", "kubectl get pv -o name | wc -l");
    }
}

using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.FirstLight;

/// <summary>Faults of a server's disk that no other server can make up for.</summary>
[Collection(Lanes.FirstLightOwnClusters)]
public sealed class LoneServerTests() : FirstLightTest(shared: null)
{
    [Fact(Explicit = true)]
    public async Task A_log_without_its_end_starts_only_when_a_person_gives_up_the_last_writes()
    {
        await Kubectl.SaysAsync("created", "create configmap kept");
        await Machine.RunAsync($"kapell down --now && rm -rf {Data}/backups");

        // NEXTMADE in a WAL segment's header says that a later segment exists, which then seems lost.
        await Machine.RunAsync($"printf NEXTMADE | dd of=$(ls {Data}/etcd/member/wal/*.wal | tail -1) bs=1 seek=32 conv=notrunc");
        await Machine.RefusesAsync("kapell recover --lost=writes", Up);
        await Machine.RefusesAsync("does not start", "kapell recover");
        await Machine.RefusesAsync("is damaged", Up);

        await Machine.RunAsync("kapell recover --lost=writes");
        await Kubectl.SaysAsync("kept", "get configmap kept");
    }

    [Fact(Explicit = true)]
    public async Task A_claim_that_is_larger_than_the_disk_does_not_stop_the_server()
    {
        const string Small = "/run/lab/disk/test-claim";
        await Machine.RunAsync($"kapell down --now && mkdir {Small} && mount -t tmpfs -o size=1200M,mode=755 tmpfs {Small}");
        await Machine.RunAsync($"{Up} --data-dir {Small}/data");
        Kubectl kubectl = new(Machine, $"--kubeconfig {Small}/data/kubeconfig");
        await kubectl.UntilAsync("^default ", "get serviceaccount default");
        await kubectl.PipeAsync("""
            apiVersion: v1
            kind: PersistentVolumeClaim
            metadata: {name: large}
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Gi}}}
            """, "create -f -");
        await kubectl.PipeAsync(Pod("filler", """
            volumes: [{name: v, persistentVolumeClaim: {claimName: large}}]
            containers:
            - name: a
              image: busybox
              command: [sh, -c, 'while :; do head -c 4000000 /dev/zero >>/data/rows; usleep 100000; done']
              volumeMounts: [{name: v, mountPath: /data}]
            """), "create -f -");

        await kubectl.UntilAsync("Evicted.*nearly full", "get pod filler -o 'jsonpath={.status.reason} {.status.message}'");
        await kubectl.UntilAsync("created", "create configmap later");
        await Machine.RunAsync($"[ -s {Small}/data/volumes/*/rows ]");
        await Machine.RunAsync($"kapell down --now --data-dir {Small}/data && umount --recursive {Small}");
    }
}

using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>Backups of a worker's two claims, to whose files one pod appends in turn.</summary>
[Trait(Suite.Name, Suite.Quick)]
[Collection(Lanes.Quick)]
public sealed class BusyVolumeTests
{
    private const string Writer = """
        {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: a},
          spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
        ---
        {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: b},
          spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
        ---
        apiVersion: v1
        kind: Pod
        metadata: {name: writer}
        spec:
          terminationGracePeriodSeconds: 1
          nodeSelector: {kubernetes.io/hostname: node1}
          volumes: [{name: a, persistentVolumeClaim: {claimName: a}}, {name: b, persistentVolumeClaim: {claimName: b}}]
          containers:
          - name: a
            image: busybox
            volumeMounts: [{name: a, mountPath: /a}, {name: b, mountPath: /b}]
            command:
            - sh
            - -c
            - |
              head -c 20000000 /dev/urandom >/a/photo; sleep 3
              while :; do for log in /a/1 /b/2 /a/3 /b/4; do echo >>$log.log; done; usleep 5000; done
        """;

    /// <summary>Prints how many lines the longest log has more than the shortest.</summary>
    private const string Spread = "stat -c %s /tmp/out/*/*.log | sort -n | xargs | awk 'NF == 4 { print $4 - $1 }'";

    private const string Written = "cat /var/lib/kapell/volumes/*/1.log | wc -l";

    [Fact]
    public async Task A_backup_has_one_moment_of_a_pods_claims_and_no_kill_leaves_the_pod_frozen()
    {
        Programs.Require("restic");
        await using MachineLab lab = new();
        await lab.UpAsync(nodes: 1);
        (Shell server, Shell node) = (lab.On("server"), lab.On("node1"));
        await server.ApplyAsync(Writer);
        await server.RunAsync("kubectl wait --for=condition=Ready pod/writer --timeout=3m");
        await node.UntilAsync("test -s /var/lib/kapell/volumes/*/4.log");

        await server.RunAsync("kapell backup save --backup-volumes && sleep 1");
        Assert.DoesNotContain("moment", await server.RunAsync("kapell backup save --backup-volumes"), StringComparison.Ordinal);
        await server.SaysAsync("^2[0-3]\\s", "du -sm /var/lib/kapell/backups/volumes-*");
        await server.SaysAsync("^[01]$", $"""
            export RESTIC_REPOSITORY=$(echo /var/lib/kapell/backups/volumes-*)
            export RESTIC_PASSWORD=$(fold -w4 /var/lib/kapell/pki/recovery-phrase | paste -sd-)
            for claim in a b; do restic --no-cache restore latest --tag claim:default/$claim --target /tmp/out >/dev/null || exit; done
            {Spread}
            """);
        await server.RunAsync("kapell backup save /tmp/whole.backup --backup-volumes && rm -r /tmp/out");
        await server.SaysAsync("^[01]$", $"""
            export KAPELL_RECOVERY_PHRASE=$(cat /var/lib/kapell/pki/recovery-phrase)
            kapell restore /tmp/whole.backup --copy --data-dir /tmp/copy >/dev/null && mv /tmp/copy/volumes /tmp/out && {Spread}
            """);

        // The server stalls for longer than one call to its store may take, as on a busy machine.
        await server.RunAsync("""
            pid=$(cat /var/lib/kapell/kapell.pid); kill -STOP $pid; (sleep 4; kill -CONT $pid) &
            kapell backup save /tmp/late.backup
            """);

        // The next pause begins with setsid, which here also kills the kubelet that has called it.
        await node.RunAsync("""
            cp $(command -v setsid) /tmp/setsid
            printf '#!/bin/sh\n(sleep 0.3; kill -KILL $PPID) & kill -STOP $PPID\nexec /tmp/setsid "$@"\n' >/tmp/killer
            chmod +x /tmp/killer; mount --bind /tmp/killer $(command -v setsid)
            """);
        await server.RefusesAsync("lacks files", "kapell backup save --backup-volumes");
        string before = (await node.RunAsync(Written)).Trim();
        await node.UntilAsync($"! kapell status >/dev/null && test $({Written}) -gt {before}");
    }
}

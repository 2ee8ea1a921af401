using System.Text.RegularExpressions;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

/// <summary>An owner's acts that stop an application later, while the cluster is well. <c>kapell status</c> names each.</summary>
[Trait(Suite.Name, Suite.Slow)]
public sealed class StuckWorkloadTests
{
    private const string Sleeper = "name: a, image: busybox, imagePullPolicy: IfNotPresent, command: [sleep, 1d]";
    private const string Restart = "kapell down --now && kapell up " + MachineLab.StartFlags;

    [Fact(Explicit = true)]
    public async Task Status_names_what_an_owner_has_broken_unawares()
    {
        await using MachineLab lab = new();
        await lab.WithWeightAsync(processes: 1, lab.UpAsync(nodes: 0));
        Shell server = lab.On("server");
        await WorkloadsThatCannotComeBackAreNamedAsync(server);
        await PodsThatDoNotEndAndAnOperatorsAreNamedAsync(server);
        await PodsThatRunAndDoHarmAreNamedAsync(server);
        await ServicesThatReachNoPodAreNamedAsync(server);
        await ABrokenNftIsNamedAsync(server);
        await TheMachinesOwnDnsStopsNoStartAsync(server);
        await NoBackupGoesBelowAnUnmountedDiskAsync(server);
        await DisksAreCheckedAsync(server);
    }

    [Fact(Explicit = true)]
    public async Task A_start_finishes_an_interrupted_stop_and_status_names_a_rejected_StatefulSet()
    {
        await using MachineLab lab = new();
        await lab.WithWeightAsync(processes: 1, lab.UpAsync(nodes: 0));
        Shell server = lab.On("server");

        // Like PostgreSQL with an idle client, the program stops serving at the signal, and does not end.
        await server.UntilAsync("kubectl run db --image busybox --image-pull-policy IfNotPresent "
            + """--overrides '{"spec": {"terminationGracePeriodSeconds": 20}}' -- sh -c 'trap "exec sleep 2d" TERM; sleep 1d & wait'""");
        await server.UntilAsync("pgrep -f '^sleep 1d'");
        await server.SaysAsync("waiting for pod default/db to end, at most 20 s(?s:.*)ready in", $"""
            kapell down >/dev/null & down=$!
            until pgrep -f '^sleep 2d'; do sleep 0.1; done; kill -KILL $down
            kapell up {MachineLab.StartFlags}
            """);
        await server.RefusesAsync("^$", "pgrep -f '^sleep 2d'");
        await server.UntilAsync("^1 true$", "kubectl get pod db -ojsonpath={.status.containerStatuses[0].restartCount}' '"
            + "{.status.containerStatuses[0].ready}");

        await server.ApplyAsync(Workload("StatefulSet", "tuned", $"containers: [{{{Sleeper}}}]"));
        await server.UntilAsync("kubectl wait --for=condition=Ready pod/tuned-0");
        await server.RunAsync("""
            sleep 6
            kubectl patch statefulset tuned -p '{"spec": {"template": {"spec": {"securityContext":
              {"sysctls": [{"name": "net.core.somaxconn", "value": "1024"}]}}}}}'
            """);
        await server.UntilRefusesAsync("tuned is down, because each of its new pods fails at once: .*somaxconn", "kapell status");
        await server.RunAsync("kubectl delete statefulset tuned");

        await server.ApplyAsync(Workload("Deployment", "site", $"containers: [{{{Sleeper}}}]", "strategy: {type: Recreate}, "));
        await server.RunAsync("""
            set -e
            kubectl rollout status deployment/site
            kubectl create quota sets --hard count/replicasets.apps=1
            sleep 6; kubectl rollout restart deployment/site
            """);
        await server.UntilRefusesAsync("site is down, because its pods are refused: .*exceeded quota: sets", "kapell status");
    }

    private static async Task WorkloadsThatCannotComeBackAreNamedAsync(Shell server)
    {
        const string NeedsSecret = "envFrom: [{secretRef: {name: gone}}]";
        await server.RunAsync("kubectl create configmap gone && kubectl create secret generic gone && kubectl create serviceaccount gone");
        await server.ApplyAsync(string.Join("\n---\n",
            Workload("Deployment", "mounts", $"containers: [{{{Sleeper}, volumeMounts: [{{name: v, mountPath: /v}}]}}], "
                + "volumes: [{name: v, configMap: {name: gone}}]"),
            Workload("Deployment", "refused", $"serviceAccountName: gone, containers: [{{{Sleeper}}}]"),
            Workload("Deployment", "pair", $"containers: [{{{Sleeper}, readinessProbe: {{tcpSocket: {{port: 80}}, periodSeconds: 2}}}}, "
                + $"{{name: b, image: busybox, imagePullPolicy: IfNotPresent, command: [httpd, -f], {NeedsSecret}}}]"),
            Workload("Deployment", "recreated", $"containers: [{{{Sleeper}, {NeedsSecret}}}]", "strategy: {type: Recreate}, "),
            Workload("StatefulSet", "held", $"containers: [{{{Sleeper}}}]"),
            Workload("Deployment", "serves", $"containers: [{{{Sleeper}}}]")));
        await server.UntilAsync("^6$", "kubectl get pods | grep -Ec '(1/1|2/2) +Running'");

        // Within its first half minute, a workload counts as new.
        string born = await server.RunAsync("date +%s -d $(kubectl get deployment serves -ojsonpath={.metadata.creationTimestamp})");
        await server.UntilAsync($"[ $(date +%s) -gt $(({born.Trim()} + 31)) ]");
        await server.RunAsync($$$"""
            set -e
            kubectl delete configmap/gone secret/gone serviceaccount/gone
            kubectl set image deployment/serves a=typo
            kubectl rollout restart deployment/recreated
            kubectl patch pod held-0 -p '{"metadata": {"finalizers": ["test.example/gone"]}}'
            kubectl delete pod -l 'app in (refused, pair, held)' --wait=false
            {{{Restart}}}
            """);
        await server.UntilRefusesAsync("(?s)mounts is down.*configmap \"gone\" not found.*pair is down.*secret \"gone\" not found"
            + ".*recreated is down.*refused is down, because its pods are refused.*held is down.*test.example/gone", "kapell status");
        await server.SaysAsync("^deployment/mounts .*cannot start: a volume cannot be mounted", "kapell why deployment/mounts");

        string status = (await server.TryAsync("kapell status")).Output;
        await server.RunAsync(Regex.Match(status, "gone for good: (.*)").Groups[1].Value);
        await server.RunAsync("kubectl create configmap gone && kubectl create secret generic gone && kubectl create serviceaccount gone");
        await server.UntilAsync("kapell status");
        await server.RunAsync("kubectl delete deployments,statefulsets --all");
    }

    private static async Task PodsThatDoNotEndAndAnOperatorsAreNamedAsync(Shell server)
    {
        await server.ApplyAsync(Workload("StatefulSet", "fixed",
            $"containers: [{{{Sleeper}, volumeMounts: [{{name: v, mountPath: /v}}]}}], volumes: [{{name: v, emptyDir: {{}}}}]"));

        // Any owner that is not a built-in workload stands for an operator's object.
        string owner = await server.RunAsync("kubectl create configmap operator -ojsonpath={.metadata.uid}");
        await server.ApplyAsync($$"""
            apiVersion: v1
            kind: Pod
            metadata:
              name: operated
              ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: operator, uid: {{owner}}, controller: true}]
            spec: {terminationGracePeriodSeconds: 1, containers: [{ {{Sleeper}}, envFrom: [{secretRef: {name: gone} }] }] }
            """);
        await server.UntilAsync("^2$", "kubectl get pod fixed-0 operated | grep -Ec '1/1 +Running'");
        await server.RunAsync("""
            set -e
            cd /var/lib/kapell/kubelet/pods/$(kubectl get pod fixed-0 -ojsonpath={.metadata.uid})/volumes/*empty-dir/v
            touch file; chattr +i file; echo $PWD/file >/tmp/fixed
            kubectl delete pod fixed-0 --wait=false; kubectl delete secret gone
            sleep 6; pkill -KILL -f '^sleep 1d'
            """);
        await server.UntilRefusesAsync("(?s)deleted pod fixed-0 does not end.*ConfigMap default/operator is down", "kapell status");
        await server.RunAsync("chattr -i $(cat /tmp/fixed) && kubectl delete statefulset/fixed configmap/operator pod/operated");
    }

    private static async Task PodsThatRunAndDoHarmAreNamedAsync(Shell server)
    {
        await server.ApplyAsync("""
            {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: rows},
              spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
            """);
        await server.ApplyAsync(Workload("Deployment", "edge",
            $"containers: [{{{Sleeper}, ports: [{{containerPort: 80, hostPort: 80}}], volumeMounts: [{{name: v, mountPath: /v}}]}}], "
                + "volumes: [{name: v, persistentVolumeClaim: {claimName: rows}}]"));
        await server.RunAsync("kubectl rollout status deployment/edge && kubectl exec deployment/edge -- touch /v/kept");
        await server.UntilAsync("kapell backup save && kapell status");
        await server.RunAsync("sleep 2; kubectl delete pvc rows --wait=false && kubectl create ingress site --rule 'site.test/*=site:80'");
        await server.UntilRefusesAsync("hostPort 80 of the pod default/edge-\\S+ takes the traffic of the built-in", "kapell status");
        string address = await server.RunAsync("kubectl get pod -l app=edge -ojsonpath={.items[0].status.hostIP}");
        await server.RunAsync($"kubectl expose deployment edge --port 80 --external-ip {address}");
        await server.UntilRefusesAsync("the Service default/edge takes the traffic of the built-in", "kapell status");
        await server.RunAsync("kubectl delete ingress/site service/edge");

        await server.UntilRefusesAsync("the claim default/rows was deleted", "kapell status");
        string status = (await server.TryAsync("kapell status")).Output;

        // The steps must not rely on a kept folder, which a short disk erases at once.
        await server.RunAsync("kubectl annotate storageclass local-path kapell.io/keep-deleted=0");
        await server.RunAsync(Regex.Match(status, "first run (kubectl patch .*) and check").Groups[1].Value);
        await server.RunAsync("kubectl scale deployment/edge --replicas 0");
        await server.UntilAsync("^Released$", "kubectl get pv -ojsonpath={.items[0].status.phase}");
        await server.RunAsync(Regex.Match(status, "run (kapell restore .*) before").Groups[1].Value);
        await server.RunAsync("kubectl scale deployment/edge --replicas 1");
        await server.UntilAsync("kubectl exec deployment/edge -- ls /v/kept");
        await server.RunAsync("kubectl delete deployment/edge");
    }

    private static async Task ServicesThatReachNoPodAreNamedAsync(Shell server)
    {
        await server.RunAsync("""
            kubectl create service loadbalancer mail --tcp 2525 && kubectl wait --for=jsonpath={.status.loadBalancer.ingress} service/mail
            kubectl run thief --image busybox --image-pull-policy IfNotPresent --overrides '{"spec": {"hostNetwork": true}}' \
              -- httpd -f -p 2525
            kubectl wait --for=condition=Ready pod/thief --timeout=3m
            """);
        await server.UntilRefusesAsync("the Service default/mail has lost its address, because port 2525/TCP is taken",
            "kubectl annotate service mail --overwrite poke=$(date +%s) && kapell status");
        await server.RunAsync("kubectl delete pod thief --now && kubectl annotate service mail --overwrite poke=again");
        await server.UntilAsync("kapell status");
        await server.RunAsync("kubectl delete service mail");
    }

    private static async Task ABrokenNftIsNamedAsync(Shell server)
    {
        await server.RunAsync("mount --bind /bin/false $(command -v nft) && kubectl create service clusterip late --tcp 80");
        await server.UntilRefusesAsync("Services do not follow their pods, because nft fails", "kapell status");
        await server.RunAsync("umount --lazy $(command -v nft)");
        await server.UntilAsync("kapell status");
    }

    private static async Task TheMachinesOwnDnsStopsNoStartAsync(Shell server)
    {
        // The listener has dnsmasq's socket options. The link dangles as after the removal of systemd-resolved.
        await server.RunAsync($$"""
            set -e
            kubectl run asks --image busybox --image-pull-policy IfNotPresent -- sleep 1d
            kapell down --now
            perl -MIO::Socket::INET -e '@s = map { IO::Socket::INET->new(LocalPort => 53, ReuseAddr => 1, @$_) or die $! }
              [Proto => "udp"], [Listen => 1]; sleep' >/dev/null 2>&1 & echo $! >/tmp/resolver
            until ss -lnt sport = 53 | grep -q LISTEN; do sleep 0.1; done
            ln -sf /run/gone/resolv.conf /etc/resolv.conf
            kapell up {{MachineLab.StartFlags}}
            """);
        await server.UntilAsync("Address: 10", "kubectl exec asks -- nslookup -type=a kubernetes.default.svc.cluster.local");
        await server.UntilRefusesAsync("pods get no DNS answers over TCP, because another program has", "kapell status");
        await server.RunAsync("kill $(cat /tmp/resolver) && kubectl delete pod asks --now");
        await server.UntilAsync("kapell status");
    }

    private static async Task NoBackupGoesBelowAnUnmountedDiskAsync(Shell server)
    {
        const string Mount = "mount --bind /run/lab/disk/usb /run/lab/disk/backup";
        await server.RunAsync($"""
            set -e
            mkdir /run/lab/disk/usb /run/lab/disk/backup; {Mount}
            {Restart} --backup-dir /run/lab/disk/backup
            kapell backup save; umount --lazy /run/lab/disk/backup
            """);
        await server.RefusesAsync("the disk of --backup-dir, is not mounted", "kapell backup save");
        await server.UntilRefusesAsync("the disk of --backup-dir, is not mounted", "kapell status");
        await server.RunAsync($"test ! -e /run/lab/disk/backup/server && {Mount} && kapell backup save");
    }

    private static async Task DisksAreCheckedAsync(Shell server)
    {
        await server.RunAsync("mount -t tmpfs -o ro disk /var/lib/kapell/volumes");
        await server.UntilRefusesAsync("the disk of /var/lib/kapell/volumes takes no writes", "kapell status");
        await server.RunAsync("cd /var/lib/kapell/volumes; mount -o remount,rw,size=1m . && head -c 1048000 /dev/zero >photos");
        await server.UntilRefusesAsync("the disk of /var/lib/kapell/volumes is nearly full", "kapell status");
        await server.RunAsync("umount --lazy /var/lib/kapell/volumes");

        const string Up = "kapell up --data-dir /run/lab/disk/second/kapell " + MachineLab.StartFlags;
        await server.RunAsync($"""
            set -e
            kapell down --now; cd /run/lab/disk; mkdir second real; mount --bind real second
            {Up}; kapell down --now --data-dir /run/lab/disk/second/kapell; umount --lazy second
            """);
        await server.RefusesAsync("second, which had the data of .*, is not mounted", Up);

        // A disk of volumes alone, with an old copy below its mount point.
        const string Gone = "/var/lib/kapell/volumes, which had the data of .*, is not mounted";
        await server.RunAsync("cd /run/lab/disk && cp -a /var/lib/kapell/volumes photos && mount --bind photos /var/lib/kapell/volumes");
        await server.RunAsync($"kapell up {MachineLab.StartFlags}");
        await server.RunAsync("umount --lazy /var/lib/kapell/volumes");
        await server.UntilRefusesAsync(Gone, "kapell status");
        await server.RefusesAsync("lacks .*" + Gone, "kapell backup save /tmp/old.backup --backup-volumes");
        await server.RefusesAsync("volumes is no longer mounted",
            "kubectl get --raw /api/v1/nodes/server/proxy/localVolumes/pvc-a/usage -v=8"); // which prints the answer's body
        await server.ApplyAsync("""
            {apiVersion: v1, kind: PersistentVolumeClaim,
              metadata: {name: late, annotations: {volume.kubernetes.io/selected-node: server} },
              spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi} } } }
            """);
        await server.UntilAsync("grep -r 'default/late.*volumes is no longer mounted' /var/lib/kapell/log");
        await server.SaysAsync("^Pending$", "kubectl get pvc late -o 'jsonpath={.status.phase}'");
        await server.RefusesAsync($"(?s){Gone}.*which is an old copy", Restart);
    }

    private static string Workload(string kind, string name, string pod, string more = "") =>
        $"{{apiVersion: apps/v1, kind: {kind}, metadata: {{name: {name}}}, spec: {{{more}selector: {{matchLabels: {{app: {name}}}}}, "
        + $"template: {{metadata: {{labels: {{app: {name}}}}}, spec: {{terminationGracePeriodSeconds: 1, {pod}}}}}}}}}";
}

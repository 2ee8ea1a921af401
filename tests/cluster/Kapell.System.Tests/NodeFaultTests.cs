using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

/// <summary>Faults of a machine that stop an application while its node runs. Each heals, or <c>kapell status</c> names it.</summary>
[Trait(Suite.Name, Suite.Slow)]
public sealed class NodeFaultTests
{
    private const string Site = """
        {apiVersion: apps/v1, kind: Deployment, metadata: {name: site}, spec: {selector: {matchLabels: {app: site}}, template: {
          metadata: {labels: {app: site}}, spec: {nodeSelector: {kubernetes.io/hostname: node1}, terminationGracePeriodSeconds: 1,
            containers: [{name: a, image: busybox, imagePullPolicy: IfNotPresent,
              command: [sh, -c, 'echo served >/tmp/index.html; exec httpd -f -h /tmp']}]}}}}
        """;

    private const string Visit = "curl -s -m 5 -H 'Host: site.test' http://127.0.0.1/";

    [Fact(Explicit = true)]
    public async Task A_site_returns_or_status_says_why_not()
    {
        await using MachineLab lab = new();
        await lab.WithWeightAsync(processes: 2, lab.UpAsync(nodes: 1));
        (Shell server, Shell node) = (lab.On("server"), lab.On("node1"));
        await server.ApplyAsync(Site);
        await server.RunAsync("kubectl expose deployment site --port 80");

        // Another program has port 80.
        await server.RunAsync("setsid python3 -m http.server 80 -d /tmp </dev/null >/dev/null 2>&1 & echo $! >/tmp/other");
        await server.UntilAsync(Visit);
        await server.RunAsync("kubectl create ingress site --rule 'site.test/*=site:80'");
        await server.UntilRefusesAsync("cannot listen on .*:80.*--disable ingress", "kapell status");
        await server.RunAsync("kill $(cat /tmp/other)");
        await server.UntilAsync("^served$", Visit);

        // The server's Node, and the workers' rights, are deleted.
        await server.RunAsync("kubectl delete node server && kubectl delete clusterrolebinding kapell:joined-nodes");
        await server.UntilAsync("node/server", "kubectl get nodes -l node-role.kubernetes.io/control-plane -o name");
        await server.UntilRefusesAsync("ClusterRoleBinding kapell:joined-nodes was deleted", "kapell status");
        await server.RunAsync($"kapell down --keep-containers && kapell up {MachineLab.StartFlags}");

        // A power cut leaves zeros in the record of the pod's network, and empties a file of its image.
        await node.RunAsync("""
            shred -n0 -z -x /var/lib/cni/results/kapell-*
            find /var/lib/kapell/containerd/root/*/snapshots -name busybox -type f -exec install /dev/null {} ';'
            """);
        await lab.LabAsync("kill", "node1");
        await lab.LabAsync("start", "node1");
        await server.UntilRefusesAsync("default/site is down.*exec format error", "kapell status");
        await node.RunAsync("kapell down && cd /var/lib/kapell/containerd && mv root root.damaged && kapell join --detach");
        await server.UntilAsync("^served$", Visit);

        await node.RunAsync(
            "find /var/lib/kapell/containerd/root/*/snapshots -name pause -type f -exec install /dev/null {} ';'; pkill -KILL -x pause");
        await server.UntilRefusesAsync("containerd on node1 cannot start a pod.*\\s+next: on that machine, kapell down", "kapell status");
        await node.RunAsync("kapell down && cd /var/lib/kapell/containerd && mv root root.pause && kapell join --detach");
        await server.UntilAsync("^served$", Visit);

        // The lab's machines share the host's programs, so runc goes only from this one's view of its folder.
        await node.RunAsync("""
            cd $(dirname $(command -v runc)); mkdir /run/upper /run/work
            mount -t overlay overlay -o lowerdir=$PWD,upperdir=/run/upper,workdir=/run/work $PWD && mv $PWD/runc $PWD/gone
            """);
        await server.UntilRefusesAsync("node1 reports runtime: \\S+runc is missing", "kapell status");
        await node.RefusesAsync("next: install the package runc again", "kapell status");
        await node.RunAsync("cd $(dirname $(command -v gone)) && mv gone runc");

        await node.RunAsync("ip link set $(ls /sys/class/net | grep ^veth | head -1) nomaster");
        await node.UntilAsync("grep \"had left the pods' bridge\" /var/lib/kapell/log/*.log");
        await server.UntilAsync("^served$", Visit);

        // A pod that asks for the API server's port waits. A workload that has never run is no fault of the cluster.
        await server.ApplyAsync(Site.Replace("site", "greedy", StringComparison.Ordinal)
            .Replace("node1", "server", StringComparison.Ordinal)
            .Replace("image: busybox,", "image: busybox, ports: [{containerPort: 80, hostPort: 6443}],", StringComparison.Ordinal));
        await server.UntilAsync("the node itself needs the hostPort 6443", "kubectl get events");

        await server.RunAsync("kubectl cordon node1 && kubectl delete pod -l app=site");
        await server.UntilRefusesAsync("Deployment default/site is down.*unschedulable", "kapell status");
        await server.RunAsync("kubectl uncordon node1");
        await server.UntilAsync("^served$", Visit);
        await server.UntilAsync("kapell status");

        await node.RunAsync("mount -o remount,abort /run/lab/disk");
        await server.UntilRefusesAsync("node1 not Ready: the disk takes no writes", "kapell status");
    }
}

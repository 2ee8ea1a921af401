using System.Text.RegularExpressions;
using Kapell.SystemTests.Harness;
using Kapell.SystemTests.Year.Faults;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>Pods, Services, DNS, logs and volumes on a server and a second node.</summary>
[Trait(Suite.Name, Suite.Quick)]
[Collection(Lanes.Quick)]
public sealed class TwoNodeTests
{
    private const string Web = """
        apiVersion: apps/v1
        kind: DaemonSet
        metadata: {name: web}
        spec:
          selector: {matchLabels: {app: web}}
          template:
            metadata: {labels: {app: web}}
            spec:
              containers:
              - name: nginx
                image: nginx
                command: [sh, -c, 'hostname >$(dirname $(find / -xdev -name "index*.html" | head -n 1))/name; exec nginx -g "daemon off;"']
        ---
        {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 80}]}}
        """;

    [Fact]
    public async Task A_second_machine_joins_as_a_node()
    {
        await using MachineLab lab = new();
        await lab.UpAsync(nodes: 1);
        Shell server = lab.On("server");
        Shell node = lab.On("node1");
        await WrongJoinsAreRefusedAsync(server, node);
        await server.UntilAsync(
            "^True True$", "kubectl get nodes -o 'jsonpath={.items[*].status.conditions[?(@.type==\"Ready\")].status}'");
        await node.UntilAsync("node +node1 Ready", "kapell status");

        await server.ApplyAsync(Web);
        await server.RunAsync("kubectl rollout status daemonset/web");
        WebPod one = await WebPod.FindAsync(server, "server");
        WebPod two = await WebPod.FindAsync(server, "node1");
        await PodsReachEachOtherAsync(server, one, two);
        await ServicesLeadToBothAsync(server, node, one);
        await LocalTrafficPolicyHoldsAsync(server, one, two);
        await TheNetworkComesBackAsync(server, node, two);
        await AClosedTunnelIsNamedAsync(server, node);
        await APodRestartsForAResizeAsync(server);
        await AVolumeLiesOnItsNodeAsync(server, node);
        await ADeletedClaimReturnsWithItsFilesAsync(server, node);
        await AStuckDaemonSetReturnsWithItsPodAsync(server);
        await APolicyClosesTheOtherNodeAsync(server, one, two);

        await lab.SignalAsync("node1", "KILL");
        await node.RunAsync("kapell join --detach");
        Assert.Equal(two, await WebPod.FindAsync(server, "node1"));

        await TheNodeReturnsBeforeItsServerAsync(lab, node);
        await ThePodsFollowANewRangeAsync(server, node);
        await TheServersPodsFollowANewRangeAsync(server, node);
        await DeletedObjectsOfTheClusterAreNamedAsync(server);
        await ALostContainerEndsBeforeItsSuccessorStartsAsync(server, node);
        await server.RunAsync("kubectl drain node1 --ignore-daemonsets --delete-emptydir-data --force");
        await DownEndsEveryProcessWithoutContainerdAsync(server, node);
        await AWorkerStartsOnAShortDiskAndDespiteAPolicyAsync(server, node);
        await server.RunAsync("kubectl delete node node1");
        await server.UntilAsync("! ip route | grep 'dev vxk'");
        await AServerStartsOnAFullDiskAsync(server);
        await DamageInConsulStopsOnlyConsulAsync(server);
    }

    /// <summary>A running worker creates its Node again, as it does after the restore of an earlier backup.</summary>
    private static async Task ThePodsFollowANewRangeAsync(Shell server, Shell node)
    {
        const string Address = "kubectl get pods -l app=web --field-selector=spec.nodeName=node1 -ojsonpath={..podIP}";
        string range = await server.RunAsync("kubectl get node node1 -ojsonpath={.spec.podCIDR}");
        string prefix = string.Join('.', range.Split('.')[..2]) + ".77.";
        await node.RunAsync("kill -STOP $(cat /var/lib/kapell/kapell.pid)");
        await server.RunAsync("kubectl delete node node1");
        await server.ApplyAsync($"apiVersion: v1\nkind: Node\nmetadata: {{name: node1}}\nspec: {{podCIDR: {prefix}0/24}}");
        await node.RunAsync("kill -CONT $(cat /var/lib/kapell/kapell.pid)");
        await server.UntilAsync("^web-", $"pod=$({Address} | grep -F {prefix}) && curl -sm 3 --noproxy '*' $pod/name");
    }

    private static async Task TheServersPodsFollowANewRangeAsync(Shell server, Shell node)
    {
        const string Address = "kubectl get pods -l app=web --field-selector=spec.nodeName=server -ojsonpath={..podIP}";
        string range = await server.RunAsync("kubectl get node server -ojsonpath={.spec.podCIDR}");
        string prefix = string.Join('.', range.Split('.')[..2]) + ".78.";

        // The kubelet may register again between the two requests.
        await server.UntilAsync("kubectl delete node server --ignore-not-found; "
            + $"printf 'apiVersion: v1\\nkind: Node\\nmetadata: {{name: server}}\\nspec: {{podCIDR: {prefix}0/24}}' | kubectl create -f -");
        await server.UntilAsync("^web-", $"pod=$({Address} | grep -F {prefix}) && curl -sm 3 --noproxy '*' $pod/name");
        await node.UntilAsync("^web-", $"curl -sm 3 --noproxy '*' {await server.RunAsync(Address)}/name");
    }

    private static async Task AClosedTunnelIsNamedAsync(Shell server, Shell node)
    {
        await node.RunAsync("nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; }; "
            + "add rule inet wall in udp dport 8472 drop'");
        await server.UntilRefusesAsync(@"node1 answers, but its pods cannot be reached from here\s+next: open UDP", "kapell status");
        await node.RunAsync("nft delete table inet wall");
        await server.UntilAsync("kapell status");
    }

    private static async Task DeletedObjectsOfTheClusterAreNamedAsync(Shell server)
    {
        await server.RunAsync("kubectl create ingress site --rule=/=web:80 && kubectl delete ingressclass/kapell storageclass/local-path");
        await server.ApplyAsync("""
            {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: waits},
              spec: {storageClassName: local-path, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
            """);
        await server.RunAsync("kubectl -n kube-system delete service kube-dns && kubectl delete clusterrole system:kapell-ingress");
        await server.RefusesAsync("(?s)kube-dns was deleted.*default/site is not served.*default/waits gets no volume.*kapell-ingress or",
            "kapell status");

        string next = Regex.Match((await server.TryAsync("kapell status")).Output, "creates it again: (.*)").Groups[1].Value;
        await server.RunAsync(next + " --detach");
        await server.UntilAsync("kapell status");
        await server.RunAsync("kubectl delete ingress/site pvc/waits");
    }

    private static async Task WrongJoinsAreRefusedAsync(Shell server, Shell node)
    {
        string[] invitation = (await server.RunAsync("kapell invite")).Trim().Split(' ');
        (string address, string token, string hash) = (invitation[2], invitation[4], invitation[6]);
        string join = $"kapell join {address} --data-dir /tmp/other --kubelet-port 10350 --offline --install=false";
        string wrongToken = token.Split('.')[0] + ".0000000000000000";
        await node.SaysAsync("kapell join .*--token.[*]{23}", @"tr '\0' ' ' </proc/$(cat /var/lib/kapell/kapell.pid)/cmdline");
        await node.RefusesAsync("token", $"{join} --token {wrongToken} --ca-hash {hash} --node-name=other");
        await node.RefusesAsync("has another CA", $"{join} --token {token} --ca-hash sha256:{new string('0', 64)} --node-name=other");
        await node.RefusesAsync("has a node named server", $"{join} --token {token} --ca-hash {hash} --node-name=server");
    }

    private static async Task PodsReachEachOtherAsync(Shell server, WebPod one, WebPod two)
    {
        Assert.Equal(two.Name + "\n", await server.RunAsync(two.Exec("hostname")));
        await server.UntilAsync("Welcome", one.Fetch(two.Address));
        await server.UntilAsync("Welcome", two.Fetch(one.Address));
        await server.UntilAsync($"^{Regex.Escape(one.Address)} ", $"kubectl logs {two.Name}");
        await server.UntilAsync("Welcome", two.Fetch("web"));
    }

    private static async Task ServicesLeadToBothAsync(Shell server, Shell node, WebPod one)
    {
        await server.RunAsync("kubectl create service clusterip none --tcp=80");
        await server.UntilAsync(one.Exec("for i in $(seq 20); do timeout 3 wget -qO- http://none/ 2>&1 | grep refused || exit 1; done"));
        await server.RunAsync("kubectl delete service none");

        const string CountNames = " | sort -u | wc -l";
        await server.UntilAsync("^2$", one.Exec("for i in $(seq 10); do timeout 3 wget -qO- http://web/name; done") + CountNames);
        string port = await FieldAsync(server, "service web", ".spec.ports[0].nodePort");
        foreach (string machine in (string[])["server", "node1"])
        {
            string address = await FieldAsync(server, $"node {machine}", ".status.addresses[?(@.type==\"InternalIP\")].address");
            await server.UntilAsync("^2$", $"for i in $(seq 12); do curl -s --max-time 2 http://{address}:{port}/name; done" + CountNames);
        }

        await node.UntilAsync("Welcome", $"curl -s --max-time 5 http://{await FieldAsync(server, "service web", ".spec.clusterIP")}/");
    }

    private static async Task LocalTrafficPolicyHoldsAsync(Shell server, WebPod one, WebPod two)
    {
        await server.RunAsync($"kubectl label pod {two.Name} only=two");
        await server.ApplyAsync("""
            {apiVersion: v1, kind: Service, metadata: {name: near}, spec: {type: LoadBalancer, externalTrafficPolicy: Local,
              externalIPs: [10.9.0.99], selector: {only: two}, ports: [{port: 8088, targetPort: 80}]}}
            """);
        await server.UntilAsync("Welcome", one.Fetch("10.9.0.99:8088/?near"));
        await server.UntilAsync($"^{Regex.Escape(one.Address)} .*near", $"kubectl logs {two.Name}");
        await server.UntilAsync("Welcome", "curl -s --max-time 5 http://10.9.0.99:8088/");

        string balancer = await Wait.ForAsync(
            () => FieldAsync(server, "service near", ".status.loadBalancer.ingress[*].ip"), static address => address.Length > 0);
        string call = $"curl -sS --max-time 2 http://{balancer}:8088/";
        await server.UntilAsync("Welcome", call);
        await server.RunAsync("""kubectl patch service near -p '{"spec":{"loadBalancerSourceRanges":["192.0.2.0/24"]}}'""");
        await server.UntilRefusesAsync(@"^curl: \((7|28)\)", call);
        await server.RunAsync("kubectl delete service near");
    }

    // The pod's cgroup must not shrink before its container has stopped, and the clean exit must not end the pod.
    private static async Task APodRestartsForAResizeAsync(Shell server)
    {
        await server.ApplyAsync("""
            {apiVersion: v1, kind: Pod, metadata: {name: shrinks}, spec: {restartPolicy: OnFailure, terminationGracePeriodSeconds: 5,
              containers: [{name: a, image: nginx, resizePolicy: [{resourceName: cpu, restartPolicy: RestartContainer}],
                resources: {requests: {cpu: 10m}, limits: {cpu: 800m}}}]}}
            """);
        await server.RunAsync("kubectl wait --for=condition=Ready pod/shrinks --timeout=3m");

        // Debian's kubectl has no --subresource.
        await server.UntilAsync("kubectl get pod shrinks -o json | sed 's/\"800m\"/\"400m\"/' "
            + "| kubectl replace --raw /api/v1/namespaces/default/pods/shrinks/resize -f -");
        const string Fields = "{range .status.containerStatuses[*]}{.restartCount} {.ready} {.resources.limits.cpu}{end}";
        await server.UntilAsync("^1 true 400m$", $"kubectl get pod shrinks -o 'jsonpath={Fields}'");
        await server.RunAsync("kubectl delete pod shrinks --wait=false");
    }

    private static async Task AVolumeLiesOnItsNodeAsync(Shell server, Shell node)
    {
        await server.ApplyAsync("""
            apiVersion: v1
            kind: PersistentVolumeClaim
            metadata: {name: data}
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
            ---
            apiVersion: v1
            kind: Pod
            metadata: {name: writer}
            spec:
              terminationGracePeriodSeconds: 1
              nodeSelector: {kubernetes.io/hostname: node1}
              containers:
              - {name: a, image: busybox, command: [sh, -c, 'echo kept >/data/file; sleep 1d'], volumeMounts: [{name: a, mountPath: /data}]}
              volumes: [{name: a, persistentVolumeClaim: {claimName: data}}]
            """);
        await server.RunAsync("kubectl wait --for=condition=Ready pod/writer --timeout=3m");
        await node.UntilAsync("^kept$", "cat /var/lib/kapell/volumes/*/file");
    }

    private static async Task TheNetworkComesBackAsync(Shell server, Shell node, WebPod pod)
    {
        const string Switches = "net.ipv4.ip_forward net.bridge.bridge-nf-call-iptables";
        await node.RunAsync($"for name in {Switches}; do sysctl -w $name=0; done");
        await node.UntilAsync("^1 1$", $"sysctl -n {Switches} | xargs");
        await node.RunAsync("ip link delete $(ip -o link show type bridge | grep -o 'kap[0-9a-f]*' | head -1)");
        await server.UntilAsync($"curl --noproxy '*' -fsS -m 3 {pod.Address}/name");
        await node.RunAsync("for device in /sys/class/net/veth*; do ip link set ${device##*/} down || :; done");
        await server.UntilAsync($"curl --noproxy '*' -fsS -m 3 {pod.Address}/name");

        await node.RunAsync("sysctl -w net.ipv4.conf.eth0.forwarding=0");
        await node.UntilRefusesAsync("next: sysctl -w net/ipv4/conf/eth0/forwarding=1", "kapell status");
        await node.RunAsync("sysctl -w net/ipv4/conf/eth0/forwarding=1");
        await APolicyHoldsFromTheStartAndADeletedVethIsReplacedAsync(server, node, pod);
    }

    /// <summary>The hook keeps the pod's address out of its status, and tries a connection meanwhile.</summary>
    private static async Task APolicyHoldsFromTheStartAndADeletedVethIsReplacedAsync(Shell server, Shell node, WebPod pod)
    {
        await server.ApplyAsync("""
            {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: early},
              spec: {podSelector: {matchLabels: {egress: none}}, policyTypes: [Egress]}}
            """);
        await node.UntilAsync("nft list ruleset | grep 'saddr != .* drop' | grep iifname");
        foreach (string egress in (string[])["none", "all"])
        {
            await server.ApplyAsync($$"""
                {apiVersion: v1, kind: Pod, metadata: {name: early-{{egress}}, labels: {egress: {{egress}} } },
                  spec: {nodeName: node1, terminationGracePeriodSeconds: 0, containers: [{name: a, image: busybox, command: [sleep, 1d],
                    lifecycle: {postStart: {exec: {command:
                      [sh, -c, 'timeout 8 wget -O - {{pod.Address}}/name; echo $? >/tmp/code']} } } }]} }
                """);
        }

        await server.UntilAsync("^[1-9]", "kubectl exec early-none -- cat /tmp/code");
        await server.UntilAsync("^0$", "kubectl exec early-all -- cat /tmp/code");

        await node.RunAsync("grep -q 'saddr != .* drop' /var/lib/kapell/conf/network-policies.nft");
        await AConnectionOfTheFirewallsGapIsCutAsync(server, node);
        await node.UntilAsync("nft list ruleset | grep 'ct direction reply accept'");
        await server.UntilAsync($"kubectl exec early-all -- timeout 3 wget -O - {pod.Address}/name");

        string index = (await server.RunAsync("kubectl exec early-all -- cat /sys/class/net/eth0/iflink")).Trim();
        await node.RunAsync($"ip link delete $(ip -o link | grep -oP '^{index}: \\K[^@]+')");
        await server.UntilAsync($"kubectl exec early-all -- timeout 3 wget -O - {pod.Address}/name");

        // A full disk leaves the record of a pod's network empty, and containerd then cannot end that pod.
        string result = (await node.RunAsync("grep -l early-none /var/lib/cni/results/kapell-*")).Trim();
        string reservations = $"grep -r {result.Split('-')[^2]} /var/lib/kapell/cni/ipam";
        await node.RunAsync($"{reservations} && truncate -s 0 {result}");
        await server.RunAsync("kubectl delete networkpolicy/early pod/early-none pod/early-all");
        await node.UntilAsync("! " + reservations);
    }

    /// <summary>Conntrack returns before the policies do, and takes the server for the client, because that sends first.</summary>
    private static async Task AConnectionOfTheFirewallsGapIsCutAsync(Shell server, Shell node)
    {
        await server.RunAsync("""
            set -e
            address=$(kubectl get pod early-all -o 'jsonpath={.status.podIP}')
            kubectl exec early-all -- sh -c "setsid nc -l -p 9 -e sh -c 'while echo row; do sleep 0.2; done' >/dev/null 2>&1 &"
            kubectl exec early-none -- sh -c "setsid sh -c 'sleep 5d | until nc -w 5 $address 9; do :; done' >/tmp/rows 2>/dev/null &"
            """);
        await node.RunAsync("kill -STOP $(head -1 /var/lib/kapell/kapell.pid) && nft flush ruleset");
        await node.UntilAsync("pgrep -f '^sh -c while echo row'");
        await node.RunAsync("nft 'add table ip other; add chain ip other c { type filter hook forward priority 0; ct state invalid; }'");
        await node.UntilAsync("grep 'port=9 ' /proc/net/nf_conntrack");
        await node.RunAsync("kill -CONT $(head -1 /var/lib/kapell/kapell.pid)");
        await server.UntilAsync("kubectl exec early-none -- sh -c 'cd /tmp; test -s rows && cp rows then && sleep 2 && cmp rows then'");
    }

    private static async Task ALostContainerEndsBeforeItsSuccessorStartsAsync(Shell server, Shell node)
    {
        const string Writers = "pgrep -f '^sleep 2d'";
        await server.ApplyAsync("""
            {apiVersion: v1, kind: Pod, metadata: {name: lost}, spec: {nodeName: node1, terminationGracePeriodSeconds: 0,
              containers: [{name: a, image: busybox, command: [sleep, 2d]},
                {name: b, image: nginx, ports: [{containerPort: 80, hostPort: 8088}]}]}}
            ---
            {apiVersion: v1, kind: Pod, metadata: {name: once}, spec: {nodeName: node1, restartPolicy: Never,
              containers: [{name: a, image: busybox, command: [sleep, 4d]}]}}
            """);
        await server.RunAsync("kubectl wait --for=condition=Ready pod/lost pod/once --timeout=3m");
        await ALostRunKeepsItsNumberAsync(server, node);
        string lost = await node.RunAsync(Writers);
        await node.RunAsync("""
            cd /var/lib/kapell/containerd; containerd=$(head -1 containerd.pid); kill -STOP $containerd
            rm root/io.containerd.metadata.v1.bolt/meta.db; kill -KILL $containerd
            """);
        string writers = await Wait.ForAsync(() => node.RunAsync(Writers + " || :"), found => found.Length > 0 && found != lost);
        Assert.Single(writers.Split('\n', StringSplitOptions.RemoveEmptyEntries));
        await server.UntilAsync("curl --noproxy '*' -fsS -m 3 $(kubectl get pod lost -o 'jsonpath={.status.hostIP}'):8088");
        await node.UntilAsync("^1$", "iptables -w -t nat -S | grep -c -e '--dport 8088 -j DNAT'");
        await server.UntilAsync("^Failed$", "kubectl get pod once -o 'jsonpath={.status.phase}'");
        await node.RunAsync("! pgrep -f '^sleep 4d'");
    }

    /// <summary>containerd would never start again with two runs of one number in its database.</summary>
    private static async Task ALostRunKeepsItsNumberAsync(Shell server, Shell node)
    {
        const string Run =
            "kubectl get pod lost -o 'jsonpath={range .status.containerStatuses[0]}{.restartCount} {.ready} {.containerID}{end}'";
        await node.RunAsync("kill -KILL $(pgrep -f '^sleep 2d')");
        await server.UntilAsync("^1 true ", Run);
        string id = (await server.RunAsync(Run)).Trim().Split('/')[^1];
        await node.RunAsync($"""
            cd /var/lib/kapell/containerd; rm -r config.toml ../cni/net.d root/io.containerd.grpc.v1.cri/containers/{id}
            kill -KILL $(head -1 containerd.pid)
            """);
        await server.UntilAsync("^2 true ", Run);
        await node.UntilAsync("test -s /var/lib/kapell/cni/net.d/10-kapell.conflist");
    }

    /// <summary>A process that shares the host's process IDs does not take its children along.</summary>
    private static async Task DownEndsEveryProcessWithoutContainerdAsync(Shell server, Shell node)
    {
        await server.ApplyAsync("""
            {apiVersion: v1, kind: Pod, metadata: {name: parent}, spec: {nodeName: node1, hostPID: true,
              containers: [{name: a, image: busybox, command: [sh, -c, 'sleep 3d & wait']}]}}
            """);
        await node.UntilAsync("pgrep -f '^sleep 3d'");
        await node.RunAsync("""
            cd /var/lib/kapell/containerd; containerd=$(head -1 containerd.pid); kill -STOP $containerd
            yes | head -c 65536 >root/io.containerd.metadata.v1.bolt/meta.db; kill -KILL $containerd
            """);
        await node.UntilAsync("containerd is not running: .*\n.*mv --backup", "kapell status || :");
        await node.RunAsync("""
            cgroup=$(grep :freezer: /proc/$(pgrep -f '^sleep 3d')/cgroup | cut -d: -f3) # as a killed runc leaves it, under cgroup v1
            [ -z "$cgroup" ] || echo FROZEN >/sys/fs/cgroup/freezer$cgroup/freezer.state
            """);
        await node.RunAsync("kapell down --now; ! pgrep -f '^sleep 3d'");
    }

    private static async Task ADeletedClaimReturnsWithItsFilesAsync(Shell server, Shell node)
    {
        await server.RunAsync("kapell backup save /tmp/objects.backup && kubectl delete pod/writer pvc/data");
        await server.UntilAsync("^0$", "kubectl get pv -oname | wc -l");
        Assert.Contains("as they were when it was deleted, on node1",
            await server.RunAsync("kapell restore /tmp/objects.backup --only default/pvc"), StringComparison.Ordinal);
        await node.UntilAsync("^kept$", "cat /var/lib/kapell/volumes/*/file");
        await server.RunAsync("kapell restore /tmp/objects.backup --only default/pods/writer");
        await server.RunAsync("kubectl wait --for=condition=Ready pod/writer --timeout=3m");
    }

    private static async Task AStuckDaemonSetReturnsWithItsPodAsync(Shell server)
    {
        const string Pods = "kubectl get pods -l app=stuck --no-headers | awk '{print $2}' | sort | xargs";
        await server.ApplyAsync("""
            {apiVersion: apps/v1, kind: DaemonSet, metadata: {name: stuck}, spec: {selector: {matchLabels: {app: stuck}},
              template: {metadata: {labels: {app: stuck}}, spec: {terminationGracePeriodSeconds: 0,
                containers: [{name: a, image: busybox, command: [sleep, 1d]}]}}}}
            """);
        await server.RunAsync("kubectl rollout status daemonset/stuck && kubectl set image daemonset/stuck a=typo");
        await server.UntilAsync("^0/1 1/1$", Pods);
        await server.RunAsync("kapell backup save /tmp/objects.backup && kubectl delete daemonset/stuck --cascade=foreground");
        await server.RunAsync("kapell restore /tmp/objects.backup --only default/daemonset/stuck");
        await server.UntilAsync("kubectl get pods -l app=stuck | grep -E ErrImage\\|BackOff");
        Assert.Equal("0/1 1/1", (await server.RunAsync(Pods)).Trim());
        await server.RunAsync("kubectl delete daemonset/stuck");
    }

    private static async Task AWorkerStartsOnAShortDiskAndDespiteAPolicyAsync(Shell server, Shell node)
    {
        await server.ApplyAsync("""
            {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: never}, spec: {
              matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE],
                resources: [nodes, nodes/status]}]}, validations: [{expression: "false"}]}}
            ---
            {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: never},
             spec: {policyName: never, validationActions: [Deny]}}
            """);
        await server.UntilRefusesAsync("denied", "kubectl label node node1 a=b --dry-run=server");
        await node.RunAsync("cd /var/lib/kapell/containerd && mv root root.damaged");
        await node.RunAsync(FullDisk.Fill);
        await node.RunAsync("truncate --size=-100M /run/lab/disk/ballast && kapell join --detach && kapell down --now");
        await node.RunAsync(FullDisk.Fill);
        await node.RunAsync("kapell join --detach && kapell down --now");
        await server.RunAsync("kubectl delete validatingadmissionpolicybinding never");
    }

    private static async Task AServerStartsOnAFullDiskAsync(Shell server)
    {
        await server.RunAsync("kapell down --keep-containers");
        await server.RunAsync(FullDisk.Fill);
        await server.RunAsync("kapell up --detach && kubectl get pods");
        await server.RefusesAsync("space exceeded", "kubectl create configmap more");
        await server.RefusesAsync("disk .* MiB left", "kapell status");
        await server.RunAsync("rm /run/lab/disk/ballast");
        await server.UntilAsync("kubectl create configmap more");
    }

    private static async Task DamageInConsulStopsOnlyConsulAsync(Shell server)
    {
        const string Put = "for key in victim later last; do kapell consul kv put $key v || exit; done";
        await server.RunAsync("kapell down --keep-containers && kapell up --detach --consul");
        await server.UntilAsync(Put);
        await server.UntilAsync("with Consul's state", "kapell backup save");
        await server.RunAsync("""
            kapell down --keep-containers; log=$(ls /var/lib/kapell/consul/store/member/wal/*.wal | head -1)
            printf w | dd of=$log bs=1 seek=$(grep -abo victim $log | head -1 | cut -d: -f1) conv=notrunc
            kapell up --detach
            """);
        await server.UntilAsync("kapell status | grep -o 'mv [^;]*consul.damaged-[0-9]*' >/tmp/advice");
        await server.RunAsync("! kapell status && sh /tmp/advice");
        await server.UntilAsync("^v$", "kapell consul kv get last");
        await server.UntilAsync(Put);
        await server.UntilAsync("kapell status");
    }

    private static async Task APolicyClosesTheOtherNodeAsync(Shell server, WebPod one, WebPod two)
    {
        await server.ApplyAsync("""
            apiVersion: networking.k8s.io/v1
            kind: NetworkPolicy
            metadata: {name: closed}
            spec: {podSelector: {matchLabels: {app: web}}, ingress: [{from: [{podSelector: {matchLabels: {app: friend}}}]}]}
            """);
        await server.UntilRefusesAsync("command terminated with exit code", one.Fetch(two.Address));
        await server.RunAsync("kubectl delete networkpolicy closed");
    }

    private static async Task TheNodeReturnsBeforeItsServerAsync(MachineLab lab, Shell node)
    {
        await lab.LabAsync("kill", "server");
        await lab.SignalAsync("node1", "TERM");
        await node.RefusesAsync("next: is the cluster up", "kapell join --ready-timeout 2s");
        await Task.WhenAll(node.RunAsync("kapell join --detach --ready-timeout 3m"), lab.LabAsync("start", "server"));
    }

    private static Task<string> FieldAsync(Shell server, string objects, string path) =>
        server.RunAsync($"kubectl get {objects} -o 'jsonpath={{{path}}}'");

    private sealed record WebPod(string Name, string Address, string Container)
    {
        public static async Task<WebPod> FindAsync(Shell server, string node)
        {
            const string Fields = "{.items[0].metadata.name} {.items[0].status.podIP} {.items[0].status.containerStatuses[0].containerID}";
            string line =
                await server.RunAsync($"kubectl get pods -l app=web --field-selector spec.nodeName={node} -o 'jsonpath={Fields}'");
            string[] values = line.Split(' ');
            return new WebPod(values[0], values[1], values[2]);
        }

        public string Exec(string command) => $"kubectl exec {Name} -- sh -c '{command}'";

        public string Fetch(string target) => Exec($"timeout 3 wget -qO- \"http://{target}\"");
    }
}

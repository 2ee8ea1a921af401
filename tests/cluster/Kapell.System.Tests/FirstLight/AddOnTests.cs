using Kapell.Machinery;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.FirstLight;

/// <summary>The conventions of a node that docs/cluster/add-ons.md describes.</summary>
[Collection(Lanes.FirstLightUsers)]
public sealed class AddOnTests(LabCluster shared) : FirstLightTest(shared)
{
    [Fact(Explicit = true)]
    public async Task An_agent_on_a_server_finds_volumes_and_sockets()
    {
        await Api.CreateAsync("""
            apiVersion: v1
            kind: PersistentVolumeClaim
            metadata: {name: data}
            spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 1Mi}}}
            """);
        KubeObject pod = await RunPodAsync("agent", """
            nodeSelector: {node-role.kubernetes.io/control-plane: "true"}
            securityContext: {fsGroup: 999}
            volumes:
            - {name: data, persistentVolumeClaim: {claimName: data}}
            - {name: pods, hostPath: {path: /var/lib/kubelet/pods, type: Directory}}
            - {name: usual, hostPath: {path: /run/containerd/containerd.sock, type: Socket}}
            - {name: k3s, hostPath: {path: /run/k3s/containerd, type: Directory}}
            containers:
            - name: a
              image: busybox
              command: [sleep, "9999"]
              volumeMounts: [{name: data, mountPath: /data}, {name: pods, mountPath: /pods, mountPropagation: HostToContainer},
                {name: usual, mountPath: /usual}, {name: k3s, mountPath: /k3s}]
            """);
        await Kubectl.SaysAsync($@"\A{Namespace}\s*\z", $"exec agent -- sh -ec 'test /usual -ef /k3s/containerd.sock; "
            + $"touch /data/{Namespace}; ls /pods/{pod.Uid}/volumes/*/pvc-*'");

        await Kubectl.SaysAsync("deleted", "delete pod agent");
        await Machine.UntilAsync($"test ! -e {Data}/kubelet/pods/{pod.Uid}/volumes");
        await Machine.RunAsync($"ls {Data}/volumes/*/{Namespace}");
    }

    [Fact(Explicit = true)]
    public async Task The_address_of_another_load_balancer_stays()
    {
        const string Address = "get service web -o 'jsonpath={.status.loadBalancer.ingress[*].ip}'";
        await Kubectl.SaysAsync("created", "create service loadbalancer web --tcp=8189");
        await Kubectl.UntilAsync($"^{NodeAddress}$", Address);
        await Kubectl.SaysAsync("patched",
            """patch service web --subresource=status --type=merge -p '{"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.9"}]}}}'""");
        await Kubectl.UntilAsync("OtherLoadBalancer.*--disable loadbalancer", "get events");
        await Kubectl.SaysAsync("^192.0.2.9$", Address);
    }

    [Fact(Explicit = true)]
    public async Task Pods_resolve_the_names_of_coredns_custom()
    {
        Kubectl system = new(Machine, "-n kube-system");
        await system.SaysAsync("created", "create configmap coredns-custom --from-literal=bad.override=whoami "
            + "--from-literal='good.override=rewrite name names.home.test kube-dns.kube-system.svc.cluster.local'");
        await RunPodAsync("client", Nginx);
        await Kubectl.UntilAsync("^coredns_dns_requests_total", "exec client -- timeout 20 wget -qO- http://names.home.test.:9153/metrics");
        await Machine.UntilAsync("kapell status | grep '^DNS.*bad.override:1'");
        await system.SaysAsync("deleted", "delete configmap coredns-custom");
    }

    [Fact(Explicit = true)]
    public async Task A_policy_that_denies_all_egress_denies_DNS_in_a_new_cluster()
    {
        const string LookUp = "exec client -- sh -c 'timeout 10 nslookup kubernetes.default.svc.cluster.local. || echo unanswered'";
        await RunPodAsync("client", Nginx);
        await Kubectl.UntilAsync("Name:", LookUp);
        await Kubectl.SaysAsync("created", """
            create -f - <<'END'
            apiVersion: networking.k8s.io/v1
            kind: NetworkPolicy
            metadata: {name: closed}
            spec: {podSelector: {}, policyTypes: [Egress]}
            END
            """);
        await Kubectl.UntilAsync("unanswered", LookUp);
    }
}

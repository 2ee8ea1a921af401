using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.FirstLight;

/// <summary>The kubelet runs a pod as its spec says.</summary>
public sealed class PodTests(LabCluster shared) : FirstLightTest(shared)
{
    private const string Settings = """
        apiVersion: v1
        kind: ConfigMap
        metadata: {name: conf}
        data: {color: red, file.txt: one}
        ---
        apiVersion: v1
        kind: Secret
        metadata: {name: sec}
        stringData: {word: hush}
        """;

    [Fact(Explicit = true)]
    public async Task Init_containers_sidecars_and_hooks_run_in_order()
    {
        await RunPodAsync("order", graceSeconds: 3600, spec: """
            shareProcessNamespace: true
            securityContext: {runAsUser: 1000, runAsGroup: 3000, fsGroup: 2000}
            volumes: [{name: data, emptyDir: {}}]
            initContainers:
            - {name: first, image: busybox, command: [sh, -c, "echo first >/data/order"], volumeMounts: [{name: data, mountPath: /data}]}
            - name: side
              image: busybox
              restartPolicy: Always
              command: [sh, -c, "trap 'tail -n 2 /data/order; echo side-ended; exit' TERM;
                echo side | tee -a /data/order; sleep 9999 & wait"]
              volumeMounts: [{name: data, mountPath: /data}]
              startupProbe: {exec: {command: [grep, -q, side, /data/order]}, periodSeconds: 1, timeoutSeconds: 60, failureThreshold: 300}
            containers:
            - name: main
              image: busybox
              command: [sh, -c, "trap 'echo main-ended >>/data/order; exit' TERM; echo main >>/data/order; sleep 9999 & wait"]
              volumeMounts: [{name: data, mountPath: /data}]
              lifecycle:
                postStart: {exec: {command: [sh, -c, "echo post >>/data/order"]}}
                preStop: {exec: {command: [sh, -c, "sleep 1; echo pre-stop >>/data/order"]}}
            """);
        await Kubectl.UntilAsync("2/2 +Running", "get pod order");
        await Kubectl.UntilAsync(@"\Afirst\nside\n(main\npost|post\nmain)$", "exec order -c main -- cat /data/order");
        await Kubectl.SaysAsync("side-ended", "exec order -c main -- sh -c 'cat /proc/[0-9]*/cmdline | tr -d \"\\0\"'");

        await using TestProcess follower = Kubectl.Start("logs -f order -c side");
        await UntilOutputAsync(follower, "side\n");
        await Kubectl.SaysAsync("deleted", "delete pod order");
        Assert.Equal(0, await follower.ExitCodeAsync());
        Assert.Equal(["side", "pre-stop", "main-ended", "side-ended"], Lines(follower.Output));
    }

    [Fact(Explicit = true)]
    public async Task The_environment_comes_from_objects_fields_and_resources()
    {
        await Api.CreateAsync(Settings);
        KubeObject pod = await RunPodAsync("env", """
            containers:
            - name: a
              image: nginx
              resources: {limits: {cpu: 100m, memory: 64Mi}}
              envFrom: [{prefix: "1-a.b ", configMapRef: {name: conf}}]
              env:
              - {name: COLOR, valueFrom: {configMapKeyRef: {name: conf, key: color}}}
              - {name: WORD, valueFrom: {secretKeyRef: {name: sec, key: word}}}
              - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
              - {name: HOSTS, valueFrom: {fieldRef: {fieldPath: status.hostIPs}}}
              - {name: CPU, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1m}}}
              - {name: BOTH, value: "$(COLOR)-$(WORD)-$$(X)"}
            """);
        HashSet<string> expected =
            ["COLOR=red", "WORD=hush", $"NODE={Node}", $"HOSTS={NodeAddress}", "CPU=100", "BOTH=red-hush-$(X)", "1-a.b color=red"];
        Assert.Superset(expected, Lines(await Kubectl.RunAsync("exec env -- env")).ToHashSet());
        Assert.Equal("Guaranteed", pod.Status.Text("qosClass"));
    }

    [Fact(Explicit = true)]
    public async Task A_confined_pod_has_its_user_and_its_volumes()
    {
        await Api.CreateAsync(Settings);
        KubeObject pod = await RunPodAsync("box", """
            securityContext: {runAsUser: 1000, runAsGroup: 3000, fsGroup: 2000}
            containers:
            - name: a
              image: busybox
              command: [sleep, "9999"]
              resources: {limits: {memory: 64Mi}}
              securityContext:
                {readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}, allowPrivilegeEscalation: false,
                  seccompProfile: {type: RuntimeDefault}}
              volumeMounts:
              - {name: conf, mountPath: /conf}
              - {name: conf, mountPath: /sub/file.txt, subPath: file.txt}
              - {name: info, mountPath: /info}
              - {name: mem, mountPath: /mem}
            volumes:
            - {name: mem, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
            - {name: conf, configMap: {name: conf}}
            - name: info
              projected:
                sources: [{downwardAPI: {items: [{path: labels, fieldRef: {fieldPath: metadata.labels}}]}}, {secret: {name: sec}}]
            """);
        Assert.Equal("Burstable", pod.Status.Text("qosClass"));
        await Api.PatchAsync(Resources.ConfigMaps, "conf", "data: {file.txt: two}");
        await Kubectl.SaysAsync("uid=1000.* gid=3000.* groups=.*2000", "exec box -- id");
        await Kubectl.RefusesAsync("Read-only file system", "exec box -- touch /x");
        await Kubectl.SaysAsync("^tmpfs +1024 ", "exec box -- df -k /mem");
        Assert.Equal("app=\"box\"hush", await Kubectl.RunAsync("exec box -- cat /info/labels /info/word"));
        await Kubectl.SaysAsync("^two$", "exec box -- sh -c 'until grep two /conf/file.txt; do sleep 1; done'");
        Assert.Equal("one", await Kubectl.RunAsync("exec box -- cat /sub/file.txt"));
    }

    [Fact(Explicit = true)]
    public async Task A_pod_in_the_hosts_network_has_its_address()
    {
        KubeObject pod = await RunPodAsync("host", """
            hostNetwork: true
            containers: [{name: a, image: busybox, command: [sleep, "9999"]}]
            """);
        Assert.Equal((NodeAddress, NodeAddress), (pod.Status.Text("hostIP"), pod.Status.Text("podIP")));
        Assert.Equal("BestEffort", pod.Status.Text("qosClass"));
    }

    [Fact(Explicit = true)]
    public async Task A_host_port_leads_to_its_pod()
    {
        await RunPodAsync("web", "containers: [{name: a, image: nginx, ports: [{containerPort: 80, hostPort: 24777}]}]");
        await Machine.UntilAsync("Welcome to nginx", $"{Curl} http://{NodeAddress}:24777/");
    }

    [Fact(Explicit = true)]
    public async Task A_running_pod_is_debugged_and_measured()
    {
        await RunPodAsync("web", Nginx);
        await Kubectl.UntilAsync(@"^web +\d+m +\d+Mi", "top pods");
        await Kubectl.RunAsync("debug web --image=busybox -c dbg --target=a -- sleep 9999");
        await Api.UntilAsync(
            Resources.Pods, "web", static pod => pod.Status.Items("ephemeralContainerStatuses").Any(c => c.Get("state").Has("running")));
    }

    [Fact(Explicit = true)]
    public async Task A_static_pod_has_a_mirror_for_as_long_as_its_file_exists()
    {
        const string Mirror = $"still-{Node}";
        ClusterApi api = new(Client, "default");
        await Machine.RunAsync($"echo \"$1\" >{Data}/manifests/still.yaml", Pod("still", Nginx));
        KubeObject first = await api.UntilReadyAsync(Mirror);
        await api.DeleteAsync(Resources.Pods, Mirror);
        await api.UntilAsync(Resources.Pods, Mirror, pod => pod.Uid != first.Uid && pod.Is("Ready"));
        await Kubectl.With("-n default").UntilAsync(@"^nginx\.conf$", $"exec {Mirror} -- ls /etc/nginx");
        await Machine.RunAsync($"rm {Data}/manifests/still.yaml");
        await api.UntilGoneAsync(Resources.Pods, Mirror);
    }
}

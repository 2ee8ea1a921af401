using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.FirstLight;

/// <summary>The kubelet says why a pod does not run, in upstream's words.</summary>
[Collection(Lanes.FirstLightFaults)]
public sealed class PodFailureTests(LabCluster shared) : FirstLightTest(shared)
{
    private const string Name = "broken";

    [Fact(Explicit = true)]
    public async Task A_container_over_its_memory_limit_is_OOMKilled()
    {
        // containerd can miss an OOM kill just after the start or just before the exit, so several child processes are killed in turn.
        await CreateAsync("""
            restartPolicy: Never
            containers:
            - name: a
              image: busybox
              command: [sh, -c, "for i in 1 2 3 4 5; do (x=a; while true; do x=$x$x$x; done); code=$?; sleep 2; done; exit $code"]
              resources: {limits: {memory: 16Mi}}
            """);
        Assert.Equal(137, (await UntilStateAsync("terminated", "OOMKilled")).Long("exitCode"));
    }

    [Fact(Explicit = true)]
    public async Task A_crashing_container_backs_off_and_keeps_its_last_words()
    {
        await CreateAsync(
            """containers: [{name: a, image: busybox, command: [sh, -c, "echo run; echo the end >/dev/termination-log; exit 3"]}]""");
        await Api.UntilAsync(Resources.Pods, Name, static p => p.Container().Get("lastState", "terminated").Text("message") == "the end\n");
        Assert.Matches(
            $@"^back-off (10s|20s|40s|1m20s|2m40s|5m0s) restarting failed container=a pod={Name}_{Namespace}\([0-9a-f-]+\)",
            await UntilWaitingAsync("CrashLoopBackOff"));
        await Kubectl.UntilAsync("^run$", $"logs {Name} --previous");
        await Kubectl.UntilAsync("Back-off restarting failed container a", $"get events --field-selector involvedObject.name={Name}");
    }

    [Fact(Explicit = true)]
    public async Task The_termination_message_falls_back_to_the_log()
    {
        await CreateAsync("""
            restartPolicy: Never
            containers:
            - {name: a, image: busybox, terminationMessagePolicy: FallbackToLogsOnError, command: [sh, -c, "echo last words; exit 1"]}
            """);
        await Api.UntilAsync(Resources.Pods, Name, static p => p.Container().Get("state", "terminated").Text("message") == "last words\n");
    }

    [Fact(Explicit = true)]
    public async Task RunAsNonRoot_refuses_an_image_that_runs_as_root()
    {
        await CreateAsync($"securityContext: {{runAsNonRoot: true}}\n{Nginx}");
        Assert.Matches(
            $"""container has runAsNonRoot and image will run as root \(pod: "{Name}_{Namespace}\([0-9a-f-]+\)", container: a\)""",
            await UntilWaitingAsync("CreateContainerConfigError"));
    }

    [Fact(Explicit = true)]
    public async Task A_missing_key_is_named()
    {
        await Api.CreateAsync("{apiVersion: v1, kind: ConfigMap, metadata: {name: conf}}");
        await CreateAsync("containers: [{name: a, image: nginx, env: [{name: X, valueFrom: {configMapKeyRef: {name: conf, key: none}}}]}]");
        Assert.Equal($"couldn't find key none in ConfigMap {Namespace}/conf", await UntilWaitingAsync("CreateContainerConfigError"));
    }

    [Fact(Explicit = true)]
    public async Task The_pull_of_a_missing_image_backs_off()
    {
        await CreateAsync("containers: [{name: a, image: 'nosuch/image:1'}]");
        Assert.Matches("^Back-off pulling image \"nosuch/image:1\": ErrImagePull", await UntilWaitingAsync("ImagePullBackOff"));
        await Kubectl.RefusesAsync("is waiting to start: (trying and failing to pull image|image can't be pulled)", $"logs {Name}");
    }

    [Fact(Explicit = true)]
    public async Task The_pull_policy_Never_names_a_missing_image()
    {
        await CreateAsync("containers: [{name: a, image: 'nosuch/image:1', imagePullPolicy: Never}]");
        Assert.Matches("nosuch/image:1", await UntilWaitingAsync("ErrImageNeverPull"));
    }

    [Fact(Explicit = true)]
    public async Task Failing_probes_restart_a_container_and_keep_it_unready()
    {
        await CreateAsync("""
            containers:
            - name: a
              image: nginx
              ports: [{name: http, containerPort: 80}]
              livenessProbe: {httpGet: {path: /nothing, port: http}, periodSeconds: 1, timeoutSeconds: 30, failureThreshold: 3}
              readinessProbe: {tcpSocket: {port: 81}, periodSeconds: 1}
            """);
        await Api.UntilAsync(Resources.Pods, Name, static pod =>
        {
            Assert.False(pod.Is("Ready"));
            return pod.Container().Long("restartCount") >= 1 && pod.Condition("Ready").Text("status") == "False";
        });
        await Api.UntilEventAsync(Name, "Liveness probe failed: HTTP probe failed with statuscode: 404");
        await Api.UntilEventAsync(Name, "Container a failed liveness probe, will be restarted");
    }

    [Fact(Explicit = true)]
    public async Task A_hostPath_of_the_wrong_type_is_not_mounted()
    {
        await CreateAsync("""
            containers: [{name: a, image: busybox, volumeMounts: [{name: h, mountPath: /h}]}]
            volumes: [{name: h, hostPath: {path: /etc/hostname, type: Directory}}]
            """);
        await Api.UntilEventAsync(Name, "hostPath type check failed: /etc/hostname is not a directory");
    }

    [Fact(Explicit = true)]
    public async Task An_emptyDir_over_its_limit_evicts_its_pod()
    {
        await CreateAsync("""
            restartPolicy: Never
            containers:
            - {name: a, image: busybox, command: [sh, -c, "head -c 3000000 /dev/zero >/d/x; sleep 9999"],
              volumeMounts: [{name: d, mountPath: /d}]}
            volumes: [{name: d, emptyDir: {sizeLimit: 1Mi}}]
            """);
        Assert.Matches("^Usage of EmptyDir volume \"d\" exceeds the limit \"1Mi\"", await UntilFailedAsync("Evicted"));
    }

    [Fact(Explicit = true)]
    public async Task A_node_rejects_a_bound_pod_that_does_not_fit()
    {
        await CreateAsync($"nodeName: {Node}\n" + "containers: [{name: a, image: busybox, resources: {requests: {cpu: '500'}}}]");
        Assert.Matches(
            @"^Pod was rejected: Node didn't have enough resource: cpu, requested: 500000, used: \d+, capacity: \d+",
            await UntilFailedAsync("OutOfcpu"));
    }

    private Task CreateAsync(string spec) => Api.CreateAsync(Pod(Name, spec));

    private async Task<JsonElement> UntilStateAsync(string state, string reason)
    {
        JsonElement StateOf(KubeObject pod) => pod.Container().Get("state", state);
        return StateOf(await Api.UntilAsync(Resources.Pods, Name, pod => StateOf(pod).Text("reason") == reason, reason));
    }

    /// <returns>The container's message.</returns>
    private async Task<string> UntilWaitingAsync(string reason) => (await UntilStateAsync("waiting", reason)).Text("message");

    /// <returns>The pod's message.</returns>
    private async Task<string> UntilFailedAsync(string reason)
    {
        KubeObject failed = await Api.UntilAsync(
            Resources.Pods, Name, pod => pod.Status.Text("phase") == "Failed" && pod.Status.Text("reason") == reason, reason);
        return failed.Status.Text("message");
    }
}

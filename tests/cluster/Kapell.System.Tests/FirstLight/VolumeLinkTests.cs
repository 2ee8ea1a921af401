using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.FirstLight;

/// <summary>Symbolic links in a container's volumes do not lead the kubelet to the machine's files (CVE-2021-25741).</summary>
[Collection(Lanes.FirstLightFaults)]
public sealed class VolumeLinkTests(LabCluster shared) : FirstLightTest(shared)
{
    private const int MountsPerPod = 8;
    private const int MountsMin = 24;

    [Fact(Explicit = true)]
    public async Task A_subPath_that_is_swapped_for_a_link_stays_in_its_volume()
    {
        string folder = $"/tmp/{Namespace}";
        string volumes = $$"""volumes: [{name: v, hostPath: {path: {{folder}}/volume} }]""";
        await Machine.RunAsync(
            "mkdir -p $1/volume/swap/sub $1/outside/sub && touch $1/volume/swap/sub/of-the-volume $1/outside/sub/of-the-machine", folder);
        await RunPodAsync("swap", $$"""
            {{volumes}}
            containers:
            - name: a
              image: busybox
              resources: {limits: {memory: 64Mi, cpu: 200m}, requests: {cpu: 1m} } # a larger request would starve the BestEffort pods
              volumeMounts: [{name: v, mountPath: /v}]
              command:
              - sh
              - -c
              - cd /v; ln -s {{folder}}/outside evil;
                while true; do mv -T swap kept; mv -T evil swap; mv -T swap evil; rm -rf swap; mv -T kept swap; done
            """);

        IEnumerable<string> containers = Enumerable.Range(0, MountsPerPod).Select(static number => $$"""
            - name: c{{number}}
              image: busybox
              command: [sh, -c, "ls /x >/dev/termination-log"]
              volumeMounts: [{name: v, mountPath: /x, subPath: swap/sub}]
            """);
        string spec = $"restartPolicy: Never\n{volumes}\ncontainers:\n{string.Join('\n', containers)}";

        // A mount in the middle of a swap is refused or empty, so pods come until one has seen the folder.
        List<string> seen = [];
        while (seen.Count < MountsMin || !seen.Contains("of-the-volume\n"))
        {
            Assert.True(seen.Count < 10 * MountsMin, "no container has seen the volume");
            string name = $"look-{seen.Count}";
            await Api.CreateAsync(Pod(name, spec));
            KubeObject tried = await Api.UntilAsync(Resources.Pods, name, static pod => States(pod).Count(WasTried) == MountsPerPod);
            seen.AddRange(States(tried).Select(static state => state.Get("terminated").Text("message")));
            Assert.DoesNotContain("of-the-machine\n", seen);
        }

        Assert.Equal(["sub", "sub/of-the-machine"], Lines(await Machine.RunAsync($"find {folder}/outside -printf '%P\\n'")));
    }

    [Fact(Explicit = true)]
    public async Task The_kubelet_reads_no_link_or_pipe_that_a_container_plants()
    {
        await Api.CreateAsync("{apiVersion: v1, kind: ConfigMap, metadata: {name: conf}, data: {k: v0}}");
        await RunPodAsync("plant", """
            volumes: [{name: c, configMap: {name: conf}}]
            containers:
            - name: a
              image: busybox
              resources: {limits: {memory: 64Mi}}
              volumeMounts: [{name: c, mountPath: /c}]
              command:
              - sh
              - -c
              - while true; do for f in /c/k /c/..data/k /c/x /var/run/secrets/kubernetes.io/serviceaccount/token;
                do rm -f $f; ln -sf /dev/zero $f; mkfifo $f; done; sleep 0.3; done 2>/dev/null
            """);
        string process = await ProcessAsync();
        await Machine.RunAsync($"echo 5 >/proc/{process}/clear_refs"); // resets the peak of resident memory
        long before = await PeakKiBAsync();
        await Api.PatchAsync(Resources.ConfigMaps, "conf", "data: {k: v1}");
        await Kubectl.SaysAsync("^v1$", "exec plant -- sh -c 'until head -c 100 /c/k | grep v1; do sleep 1; done'");
        Assert.InRange(await PeakKiBAsync(), 1, before + 300_000);
        Assert.Equal(process, await ProcessAsync());
        await Kubectl.RefusesAsync("Read-only file system", "exec plant -- touch /c/x");

        async Task<string> ProcessAsync() => Lines(await Machine.RunAsync($"cat {Data}/kapell.pid"))[0];
        async Task<long> PeakKiBAsync() => long.Parse(await Machine.RunAsync($"awk '/VmHWM/ {{ print $2 }}' /proc/{process}/status"));
    }

    private static IEnumerable<JsonElement> States(KubeObject pod) =>
        pod.Status.Items("containerStatuses").Select(static container => container.Get("state"));

    private static bool WasTried(JsonElement state) =>
        state.Has("terminated") || state.Get("waiting").Text("reason").EndsWith("Error", StringComparison.Ordinal);
}

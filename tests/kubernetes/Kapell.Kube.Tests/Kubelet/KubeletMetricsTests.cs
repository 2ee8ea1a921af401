using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Component.Metrics;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Server;
using Kapell.Kubelet.Usage;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

[Collection(nameof(SteppedTime))]
public sealed class KubeletMetricsTests
{
    private static readonly FileSystemUsage Disk = new(AvailableBytes: 60, CapacityBytes: 100, UsedBytes: 35, InodesFree: 7, Inodes: 9);

    private static readonly Pod Web = PodFixtures.Pod("""
        {"volumes":[{"name":"tmp","emptyDir":{}}],"containers":[{"name":"a","image":"a","volumeMounts":[{"name":"tmp","mountPath":"/tmp"}],
         "readinessProbe":{"httpGet":{"port":80}}}]}
        """, status: """{"phase":"Pending"}""");

    [Fact]
    public async Task A_pod_that_starts_is_counted_with_its_calls_probes_and_volumes()
    {
        await using KubeletFixture kubelet = new();
        using MeterText registry = new(kubelet.Services.Meters);
        kubelet.Agent.Update(Web);
        await kubelet.Clock.UntilAsync(() => kubelet.ContainerStatus(Web).Bool("ready"));
        string[] lines = (registry.Write() + MetricsText.Of(text =>
        {
            ProbeTally.Write(text, kubelet.Services.Probes.Tallies);
            KubeletMetrics.WriteVolumes(text, [new(Web, "v", "data", Disk), new(Web, "again", "data", Disk)], kubelet.Agent.Running);
        })).Split('\n');

        Assert.All((string[])
        [
            "kubelet_pod_start_duration_seconds_count 1",
            """kubelet_runtime_operations_total{operation_type="start_container"} 1""",
            """kubelet_runtime_operations_errors_total{operation_type="run_podsandbox"} 0""",
            """kubelet_pod_worker_duration_seconds_count{operation_type="create"} 1""",
            """prober_probe_total{container="a",namespace="default",pod="web",probe_type="Readiness",pod_uid="u1",result="successful"} 1""",
            """kubelet_volume_stats_used_bytes{namespace="default",persistentvolumeclaim="data"} 35""",
            """volume_manager_total_volumes{plugin_name="kubernetes.io/empty-dir",state="actual_state_of_world"} 1""",
        ], line => Assert.Single(lines, line));
    }

    [Fact]
    public async Task The_summary_has_the_disks_of_the_node_and_the_files_of_each_pod()
    {
        await using KubeletFixture kubelet = new();
        kubelet.Agent.Update(Web);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(Web) == "Running");
        await File.WriteAllTextAsync(Path.Combine(kubelet.Agent.Running.Single().VolumePaths["tmp"], "file"), "text");
        PodServices services = kubelet.Services with { FileSystem = static _ => Disk };
        UsageReader usage = new(kubelet.Cri, services, () => kubelet.Agent.Pods);
        JsonObject summary = JsonNode.Parse("""{"pods":[{"podRef":{"uid":"u1"},"containers":[{"name":"a"}]}]}""")!.AsObject();
        await new SummaryDetails(usage, new NodeReadings(services, () => kubelet.Agent.Running), services, "now")
            .AddAsync(summary, await usage.ContainersAsync(default), default);

        JsonObject pod = summary.Items("pods").Single(), volume = pod.Items("volume").Single();
        Assert.Equal((35, 2), (summary.Object("node", "fs").Long("usedBytes"), summary.Object("node", "fs").Long("inodesUsed")));
        Assert.Equal(("tmp", 1, 60), (volume.Text("name"), volume.Long("inodesUsed"), volume.Long("availableBytes")));
        Assert.Equal(100, pod.Items("containers").Single().Object("rootfs").Long("capacityBytes"));
    }
}

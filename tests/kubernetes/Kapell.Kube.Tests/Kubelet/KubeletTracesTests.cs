using System.Collections.Concurrent;
using System.Diagnostics;
using Kapell.Base;
using Kapell.Kubelet;
using Kapell.Kubelet.Eviction;
using Kapell.Kubelet.Flags;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Tracing;
using OpenTelemetry;
using OpenTelemetry.Trace;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests the kubelet's OpenTelemetry spans and their settings.</summary>
[Collection(nameof(SteppedTime))]
public sealed class KubeletTracesTests
{
    [Fact]
    public async Task Pod_syncs_and_garbage_collection_are_traces_of_their_CRI_calls()
    {
        using Collected spans = new();
        using KubeletTraces traces = new(KubeletTraces.Million, "n1", builder => builder.AddProcessor(spans));
        await using KubeletFixture kubelet = new(traces: traces);
        Pod pod = PodFixtures.Simple();
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => spans.Ended.Any(static s => s.DisplayName == "syncPod"));
        await new GarbageCollector(kubelet.Cri, kubelet.Services).ReclaimAsync(withImages: true, TestContext.Current.CancellationToken);

        Activity sync = spans.Ended.First(static s => s.DisplayName == "syncPod");
        Assert.Equal(("web", "u1"), (sync.GetTagItem("k8s.pod.name") as string, sync.GetTagItem("k8s.pod.uid") as string));
        Assert.Superset(new HashSet<string>
        {
            "syncPod > runtime.v1.RuntimeService/RunPodSandbox", "syncPod > runtime.v1.ImageService/PullImage",
            "syncPod > runtime.v1.RuntimeService/StartContainer", "Images/GarbageCollect > runtime.v1.ImageService/ListImages",
            "Containers/GarbageCollect > runtime.v1.RuntimeService/ListContainers",
        }, spans.Ended.Select(static s => $"{s.Parent?.DisplayName} > {s.DisplayName}").ToHashSet());
    }

    [Fact]
    public void The_configuration_file_names_collector_and_sampling_rate()
    {
        using ScratchFolder folder = new();
        KubeletOptions Parse(string tracing) => new KubeletFlags().Parse(["--config=" + folder.Write("config.yaml",
            $"apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\ntracing: {tracing}\n")]);
        KubeletOptions options = Parse("{endpoint: '127.0.0.1:4000', samplingRatePerMillion: 100}");
        Assert.Equal((new Uri("http://127.0.0.1:4000"), 100), (options.TraceCollector, options.TracesPerMillion));
        Assert.Null(Parse("{endpoint: '127.0.0.1:4000'}").TraceCollector);
        Assert.Throws<FlagException>(() => Parse("{endpoint: collector, samplingRatePerMillion: 1}"));
        Assert.Throws<FlagException>(() => Parse("{samplingRatePerMillion: 1000001}"));
    }

    private sealed class Collected : BaseProcessor<Activity>
    {
        public ConcurrentQueue<Activity> Ended { get; } = new();

        public override void OnEnd(Activity data) => Ended.Enqueue(data);
    }
}

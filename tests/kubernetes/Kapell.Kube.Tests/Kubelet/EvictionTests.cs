using System.Text;
using System.Text.Json;
using System.Threading.Channels;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Eviction;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Shutdown;
using Kapell.Kubelet.Simulation;
using Kapell.Kubelet.Usage;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests how the kubelet terminates pods: under node pressure, over their own limits, and at node shutdown.</summary>
[Collection(nameof(SteppedTime))]
public sealed class EvictionTests
{
    private const long MiB = 1 << 20;
    private static readonly SimulationRules Rules = new SimulationRules()
        .ForImage("small", new SimulatedBehavior { MemoryBytes = 10 * MiB })
        .ForImage("large", new SimulatedBehavior { MemoryBytes = 300 * MiB })
        .ForImage("slow", new SimulatedBehavior { StopsIn = TimeSpan.FromHours(1) });

    [Theory]
    [InlineData(1500, 2000, "", false)] // The disk is only short.
    [InlineData(400, 2000, "", true)]
    [InlineData(0, 200, "", false)] // Other files have filled it.
    [InlineData(0, 1000, "", false)]
    [InlineData(400, 2000, """ "requests":{"ephemeral-storage":"2Gi"} """, false)]
    [InlineData(100, 2000, """ "requests":{"ephemeral-storage":"2Gi"} """, true)]
    public void A_pod_whose_scratch_files_take_the_last_room_is_evicted(long free, long used, string resources, bool isEvicted)
    {
        PodConsumption steady = WithScratch(Named("steady"), new(5000 * MiB, 1));
        PodConsumption writer = WithScratch(Named("writer", resources: resources), new(used * MiB, 1));
        ScratchOverruns overruns = new(ScratchOverruns.Bytes);
        Pod? Look(long mebibytes, params PodConsumption[] pods) =>
            new NodeSignal(mebibytes * MiB, 10_000 * MiB) is var disk && overruns.WantsSizes(disk) ? overruns.Find(pods, disk)?.Pod : null;

        Assert.Null(Look(9000));
        Assert.Null(Look(4000, steady));
        Assert.Equal(isEvicted ? "writer" : null, Look(free, steady, writer)?.Uid);
    }

    [Theory]
    [InlineData(150, true)]
    [InlineData(40, false)]
    public void Replicas_whose_scratch_files_fill_the_disk_together_are_evicted(long each, bool isEvicted)
    {
        ScratchOverruns overruns = new(ScratchOverruns.Bytes);
        Assert.Null(overruns.Find([], new NodeSignal(2800 * MiB, 10_000 * MiB)));
        PodConsumption[] replicas = [.. Enumerable.Range(0, 16).Select(n => WithScratch(Named($"web-{n}"), new(each * MiB, 1)))];
        Assert.Equal(isEvicted, overruns.Find(replicas, new NodeSignal(400 * MiB, 10_000 * MiB)) is not null);
    }

    [Fact]
    public void A_pod_whose_scratch_files_take_the_last_inodes_is_evicted()
    {
        ScratchOverruns overruns = new(ScratchOverruns.Inodes);
        Assert.Null(overruns.Find([], new NodeSignal(19_000, 20_000)));
        Termination? verdict = overruns.Find([WithScratch(Named("writer"), new(MiB, 17_500))], new NodeSignal(1500, 20_000))?.Verdict;
        Assert.Contains("17500 files", verdict?.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Pods_over_their_requests_are_evicted_first_then_by_priority_then_by_excess()
    {
        static PodConsumption Using(Pod pod, long mebibytes) =>
            new(pod, mebibytes * MiB, new Dictionary<string, decimal>(), mebibytes, PodStorage.None);
        PodConsumption[] pods =
        [
            Using(Named("guaranteed", resources: """ "requests":{"cpu":"1","memory":"1Gi"},"limits":{"cpu":"1","memory":"1Gi"} """), 900),
            Using(Named("within", priority: -5, resources: """ "requests":{"memory":"100Mi"} """), 50),
            Using(Named("important", priority: 7), 800), Using(Named("effort"), 20), Using(Named("critical", priority: 2_000_000_000), 999),
            Using(Named("over", resources: """ "requests":{"memory":"100Mi"} """), 200),
        ];
        string Order(string signal) => string.Join(' ', EvictionRanking.Rank(pods, signal, false).Select(static p => p.Pod.Name));
        Assert.Equal("over effort important within guaranteed", Order("memory.available"));
        Assert.Equal("within guaranteed over effort important", Order("pid.available"));
    }

    [Theory]
    [InlineData("nodefs.available", false, "layer")]
    [InlineData("nodefs.available", true, "volume")]
    [InlineData("imagefs.available", true, "layer")]
    [InlineData("nodefs.inodesFree", false, "volume")]
    public void Only_usage_of_the_full_disk_counts_for_ranking(string signal, bool ownImageDisk, string first)
    {
        static Dictionary<string, StorageUse> Of(long bytes, long inodes) => new() { ["a"] = new(bytes, inodes) };
        PodConsumption[] pods =
        [
            new(Named("layer"), 0, new Dictionary<string, decimal>(), 0, new PodStorage(Of(900, 1), Of(1, 1), Of(0, 0))),
            new(Named("volume"), 0, new Dictionary<string, decimal>(), 0, new PodStorage(Of(1, 1), Of(1, 1), Of(500, 99))),
        ];
        Assert.Equal(first, EvictionRanking.Rank(pods, signal, ownImageDisk).First().Pod.Name);
    }

    [Fact]
    public async Task One_pod_is_evicted_at_a_time_until_the_pressure_is_over()
    {
        await using KubeletFixture kubelet = new(Rules);
        Pod large = Named("large"), small = Named("small");
        await StartAsync(kubelet, small, large);
        kubelet.Node.Left["memory.available"] = new NodeSignal(50 * MiB, 1000 * MiB);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(large) == "Failed");
        kubelet.Node.Left["memory.available"] = new NodeSignal(350 * MiB, 1000 * MiB);
        await kubelet.Clock.PassAsync(TimeSpan.FromMinutes(1));

        Assert.Equal("Running", kubelet.Phase(small));
        Assert.Equal("Evicted", kubelet.Status(large).Text("reason"));
        Assert.Equal("The node was low on resource: memory. Threshold quantity: 100Mi, available: 50Mi. "
            + "Container a was using 300Mi, request is 0, has larger consumption of memory. ", kubelet.Status(large).Text("message"));
        Assert.Equal("TerminationByKubelet", Disruption(kubelet, large).Text("reason"));

        Pod late = Named("late");
        kubelet.Agent.Update(late);
        await kubelet.Clock.UntilAsync(() => kubelet.Phase(late) == "Failed");
        Assert.Equal("Pod was rejected: The node had condition: [MemoryPressure]. ", kubelet.Status(late).Text("message"));
    }

    [Theory]
    [InlineData(false, 20, 25)]
    [InlineData(true, 2, 8)]
    public async Task A_soft_threshold_gives_time_to_stop_and_a_hard_one_cuts_it_short(bool getsWorse, int least, int most)
    {
        await using KubeletFixture kubelet = new(Rules, static o => o with
        {
            Eviction = new EvictionSettings
            {
                PodGraceSecondsMax = 20, Thresholds = EvictionThresholds.Usual.WithSoft(
                    EvictionThresholds.Parse("", "pid.available<500"), new Dictionary<string, string> { ["pid.available"] = "0s" }),
            },
        });
        Pod slow = Named("slow");
        await StartAsync(kubelet, slow);
        kubelet.Node.Left["pid.available"] = new NodeSignal(400, 1000);
        await kubelet.Clock.UntilAsync(() => kubelet.Log.Has("Stopping container"));
        DateTimeOffset begun = kubelet.Clock.GetUtcNow();
        kubelet.Node.Left["pid.available"] = new NodeSignal(getsWorse ? 1 : 400, 1000);
        await kubelet.Clock.UntilAsync(() => kubelet.ContainerStatus(slow).Get("state").Has("terminated"));
        Assert.InRange((kubelet.Clock.GetUtcNow() - begun).TotalSeconds, least - 1, most);
    }

    [Fact]
    public async Task A_pod_over_its_storage_limit_is_evicted_and_its_files_are_deleted()
    {
        await using KubeletFixture kubelet = new(Rules);
        const string Limit = """ "limits":{"ephemeral-storage":"64Ki"} """;
        Pod over = Named("over", resources: Limit), within = Named("within", resources: Limit);
        await StartAsync(kubelet, over, within);
        string log = Path.Combine(kubelet.Services.Options.PodLogDir("default", "over", "over"), "a", "0.log");
        await File.WriteAllBytesAsync(log, System.Security.Cryptography.RandomNumberGenerator.GetBytes(128 * 1024));
        await kubelet.Clock.UntilAsync(() => !File.Exists(log));
        await kubelet.Clock.PassAsync(TimeSpan.FromSeconds(5));

        Assert.Equal("Pod ephemeral local storage usage exceeds the total limit of containers 64Ki. ",
            kubelet.Status(over).Text("message"));
        Assert.True(kubelet.ContainerStatus(over).Get("state").Has("terminated"));
        Assert.Equal(JsonValueKind.Undefined, Disruption(kubelet, over).ValueKind);
        Assert.Equal("Running", kubelet.Phase(within));
        Assert.Single(await kubelet.ContainersAsync());
    }

    [Fact]
    public async Task Earlier_runs_of_containers_are_reclaimed_and_the_newest_stays()
    {
        await using KubeletFixture kubelet = new();
        Pod pod = PodFixtures.Simple(extra: ""","command":["sh","-c","exit 1"]""");
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.ContainerStatus(pod) is var status && status.Long("restartCount") == 2
            && status.Get("state", "waiting").Text("reason") == "CrashLoopBackOff");
        Assert.Equal(2, (await kubelet.ContainersAsync()).Count);
        await new GarbageCollector(kubelet.Cri, kubelet.Services).ReclaimAsync(withImages: true, default);
        Assert.Equal(2u, Assert.Single(await kubelet.ContainersAsync()).Metadata.Attempt);
    }

    [Fact]
    public void Least_recently_used_images_are_removed_first_and_only_if_they_can_be_pulled_again()
    {
        static Image Pulled(string id) => new() { Id = id, RepoTags = { id + ":1" }, RepoDigests = { id + "@sha256:0" }, Size = 10 };
        Image[] images =
        [
            Pulled("recent"), Pulled("never"), Pulled("running"), Pulled("a/pause"), new() { Id = "imported", RepoTags = { "imported:1" } },
            new(Pulled("pinned")) { Pinned = true },
        ];
        ImageUsageTracker ledger = new(new GarbageSettings { ImageAgeMax = TimeSpan.FromHours(1) }, "");
        string Chosen(int minute, long bytes, params string[] inUse) => string.Join(' ',
            ledger.Choose(images, new HashSet<string>([.. inUse, "running:1"]), bytes, PodFixtures.Now.AddMinutes(minute))
                .Select(static i => i.Id));

        Assert.Equal("", Chosen(0, 1000));
        Assert.Equal("", Chosen(10, 0, "recent"));
        Assert.Equal("never", Chosen(11, 10));
        Assert.Equal("never recent", Chosen(11, 1000));
        Assert.Equal("never", Chosen(61, 0));
    }

    [Fact]
    public async Task A_shutdown_waits_for_ordinary_pods_and_then_for_critical_ones()
    {
        await using KubeletFixture kubelet = new(Rules, static o => o with
        {
            ShutdownStages = [new(0, TimeSpan.FromSeconds(20)), new(Pod.CriticalPriority, TimeSpan.FromSeconds(10))],
        });
        Pod slow = Named("slow", priority: -1), critical = Named("small", priority: Pod.CriticalPriority), late = Named("late");
        await StartAsync(kubelet, slow, critical);
        Machine machine = new();
        kubelet.Run(new NodeShutdown(kubelet.Services, machine, () => kubelet.Agent.Running).RunAsync);
        await kubelet.Clock.UntilAsync(() => machine.Delay == TimeSpan.FromSeconds(30));

        await machine.Signals.Writer.WriteAsync(true);
        await kubelet.Clock.PassAsync(TimeSpan.FromSeconds(15));
        kubelet.Agent.Update(late);
        Assert.Equal(("Running", true), (kubelet.Phase(critical), machine.Delay is not null));
        await kubelet.Clock.UntilAsync(() => machine.Delay is null, TimeSpan.FromSeconds(10));
        Assert.Equal(["Terminated", "Terminated", "NodeShutdown"],
            ((Pod[])[slow, critical, late]).Select(p => kubelet.Status(p).Text("reason")));
        Assert.Equal("True", Disruption(kubelet, slow).Text("status"));

        await machine.Signals.Writer.WriteAsync(false);
        await kubelet.Clock.UntilAsync(() => machine.Delay is not null);
        Assert.False(kubelet.Services.IsShuttingDown);
    }

    private static PodConsumption WithScratch(Pod pod, StorageUse use) => new(pod, 0, new Dictionary<string, decimal>(), 0,
        PodStorage.None with { Volumes = new Dictionary<string, StorageUse> { ["tmp"] = use } });

    private static JsonElement Disruption(KubeletFixture kubelet, Pod pod) =>
        kubelet.Status(pod).Items("conditions").FirstOrDefault(static c => c.Text("type") == "DisruptionTarget");

    private static Pod Named(string name, long priority = 0, string resources = "") => new(new KubeObject(Encoding.UTF8.GetBytes($$$"""
        {"metadata":{"name":"{{{name}}}","namespace":"default","uid":"{{{name}}}"},
         "spec":{"priority":{{{priority}}},"containers":[{"name":"a","image":"{{{name}}}","resources":{ {{{resources}}} }}]}}
        """)));

    private static async Task StartAsync(KubeletFixture kubelet, params Pod[] pods)
    {
        Array.ForEach(pods, kubelet.Agent.Update);
        await kubelet.Clock.UntilAsync(() => pods.All(p => kubelet.Phase(p) == "Running"));
        kubelet.Node.Left["memory.available"] = kubelet.Node.Left["pid.available"] = new NodeSignal(1L << 40, 1L << 40);
        kubelet.Run(new EvictionManager(kubelet.Services, new UsageReader(kubelet.Cri, kubelet.Services, () => kubelet.Agent.Pods),
            new GarbageCollector(kubelet.Cri, kubelet.Services), () => kubelet.Agent.Running).RunAsync);
    }

    private sealed class Machine : IShutdownSignals, IDisposable
    {
        public Channel<bool> Signals { get; } = Channel.CreateUnbounded<bool>();

        public TimeSpan? Delay { get; private set; }

        public Task<IDisposable> DelayAsync(TimeSpan most, CancellationToken cancellation)
        {
            Delay = most;
            return Task.FromResult<IDisposable>(this);
        }

        public IAsyncEnumerable<bool> ListenAsync(CancellationToken cancellation) => Signals.Reader.ReadAllAsync(cancellation);

        public void Dispose() => Delay = null;
    }
}

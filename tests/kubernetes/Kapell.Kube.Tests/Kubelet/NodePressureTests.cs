using Kapell.Base;
using Kapell.Kubelet.Flags;
using Kapell.Kubelet.Model;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public sealed class NodePressureTests
{
    private const decimal MiB = 1 << 20;
    private readonly FakeTimeProvider _clock = new();

    [Theory]
    [InlineData("memory.available", 99, 8192, "MemoryPressure")]
    [InlineData("memory.available", 101, 8192, "")]
    [InlineData("allocatableMemory.available", 99, 8192, "MemoryPressure")]
    [InlineData("nodefs.available", 99, 1000, "DiskPressure")]
    [InlineData("nodefs.available", 101, 1000, "")]
    [InlineData("nodefs.inodesFree", 49, 1000, "DiskPressure")]
    [InlineData("imagefs.available", 149, 1000, "DiskPressure")]
    [InlineData("imagefs.inodesFree", 0, 0, "")] // a file system that reports no inodes
    [InlineData("pid.available", 49, 1000, "PIDPressure")]
    public void The_default_thresholds_are_upstreams(string signal, int availableMiB, int capacityMiB, string condition) => Assert.Equal(
        condition, string.Concat(With().Look(Left(availableMiB * MiB, signal, capacityMiB * MiB)).Conditions));

    [Theory]
    [InlineData("nodefs.available=10%", "is not SIGNAL<AMOUNT")]
    [InlineData("disk<10%", "is not SIGNAL<AMOUNT")]
    [InlineData("memory.available<much", "neither a quantity nor a percentage")]
    [InlineData("nodefs.available<110%", "neither a quantity nor a percentage")]
    public void A_malformed_threshold_is_refused(string text, string reason) =>
        Assert.Contains(reason, Assert.Throws<FlagException>(() => EvictionThresholds.Parse("eviction-hard", text)).Message,
            StringComparison.Ordinal);

    [Fact]
    public void A_hundred_percent_turns_a_threshold_off() =>
        Assert.Empty(With("--eviction-hard=nodefs.available<100%").Look(Left(1)).Conditions);

    [Fact]
    public void A_pressure_stays_for_five_minutes_after_it_was_last_seen()
    {
        NodePressure pressure = With();
        Assert.Single(pressure.Look(Left(1)).Due);
        _clock.Advance(TimeSpan.FromMinutes(4.9));
        Assert.Equal(["DiskPressure"], pressure.Look(Left(500)).Conditions);
        Assert.Empty(pressure.Look(Left(500)).Due);
        _clock.Advance(TimeSpan.FromMinutes(0.2));
        Assert.Empty(pressure.Look(Left(500)).Conditions);
    }

    [Fact]
    public void A_soft_threshold_is_a_condition_at_once_and_evicts_after_an_unbroken_grace_period()
    {
        NodePressure pressure = With("--eviction-soft=nodefs.available<300", "--eviction-soft-grace-period=nodefs.available=1m");
        Assert.Equal(["DiskPressure"], pressure.Look(Left(299)).Conditions);
        _clock.Advance(TimeSpan.FromSeconds(59));
        Assert.Empty(pressure.Look(Left(299)).Due);
        pressure.Look(Left(300));
        pressure.Look(Left(299));
        _clock.Advance(TimeSpan.FromSeconds(59));
        Assert.Empty(pressure.Look(Left(299)).Due);
        _clock.Advance(TimeSpan.FromSeconds(1));
        Assert.Single(pressure.Look(Left(299)).Due);
    }

    [Fact]
    public void Eviction_goes_on_until_the_minimum_is_reclaimed()
    {
        NodePressure pressure = With("--eviction-minimum-reclaim=nodefs.available=5%");
        Assert.Equal([0, 1, 1, 0, 0], ((int[])[120, 99, 149, 150, 120]).Select(left => pressure.Look(Left(left)).Due.Count).ToArray());
    }

    [Fact]
    public void Memory_is_reclaimed_before_disk() => Assert.Equal(
        ["memory.available", "nodefs.available"],
        With("--eviction-hard=nodefs.available<2,memory.available<2")
            .Look(new Dictionary<string, NodeSignal> { ["nodefs.available"] = new(1, 9), ["memory.available"] = new(1, 9) })
            .Due.Select(static t => t.Signal));

    [Theory]
    [InlineData("memory.available", "", "", true)]
    [InlineData("memory.available", "", ""","resources":{"requests":{"cpu":"1"}}""", false)]
    [InlineData("memory.available", """ "tolerations":[{"operator":"Exists"}], """, "", false)]
    [InlineData("nodefs.available", """ "tolerations":[{"operator":"Exists"}], """, ""","resources":{"requests":{"cpu":"1"}}""", true)]
    [InlineData("nodefs.available", """ "priority":2000000000, """, "", false)]
    public void A_node_under_pressure_refuses_pods(string signal, string spec, string container, bool refused)
    {
        NodePressure pressure = With();
        pressure.Look(Left(1, signal));
        Pod pod = PodFixtures.Pod($$"""{{{spec}}"containers":[{"name":"a"{{container}}}]}""");
        Assert.Equal(refused ? "Evicted" : null, pressure.Refuse(pod)?.Reason);
    }

    [Fact]
    public void A_signal_that_does_not_evict_only_sets_its_condition()
    {
        NodePressure pressure = With("--evict-for=memory.available");
        PressureVerdict verdict = pressure.Look(Left(1));
        Assert.Equal(["DiskPressure"], verdict.Conditions);
        Assert.Empty(verdict.Due);
        Assert.Null(pressure.Refuse(PodFixtures.Simple()));
    }

    private static Dictionary<string, NodeSignal> Left(decimal amount, string signal = "nodefs.available", decimal capacity = 1000) =>
        new() { [signal] = new(amount, capacity) };

    private NodePressure With(params string[] flags) => new(new KubeletFlags().Parse(["--node-ip=192.0.2.1", .. flags]).Eviction, _clock);
}

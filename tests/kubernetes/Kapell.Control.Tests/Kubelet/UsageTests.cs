using Kapell.Base;
using Kapell.Control.Tests.Bench;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Usage;

namespace Kapell.Control.Tests.Kubelet;

/// <summary>Tests the names and values of the container metrics of a node.</summary>
public sealed class UsageTests
{
    [Fact]
    public void Containers_report_their_resource_usage()
    {
        DateTimeOffset now = new(2026, 1, 2, 3, 4, 5, TimeSpan.Zero);
        CgroupUsage used = new()
        {
            CpuSeconds = 1, UserSeconds = 2, SystemSeconds = 3, Periods = 4, ThrottledPeriods = 5, ThrottledSeconds = 6, MemoryBytes = 7,
            MemoryBytesMost = 8,
            WorkingSetBytes = 9, RssBytes = 10, CacheBytes = 11, MappedBytes = 12, SwapBytes = 13, MemoryFailures = 14, OomKills = 15,
            Processes = 16,
            Disks = [new DiskUsage("/dev/a", 17, 18, 19, 20)],
        };
        ContainerUsage[] containers =
        [
            new("id-a", "a", "web", "default", "u1", "image-a", "/pods/a", now, new(), used),
            new("id-b", "b", "web", "default", "u1", "image-b", "/pods/b", now,
                new() { Cpu = new() { UsageCoreNanoSeconds = new() { Value = 2_000_000_000 } },
                    Memory = new() { WorkingSetBytes = new() { Value = 30 }, UsageBytes = new() { Value = 31 },
                        RssBytes = new() { Value = 32 } } }, null),
        ];
        SandboxUsage[] sandboxes =
            [new("id-s", "web", "default", "pause", "/pods/s", used, [new NetworkUsage("eth0", 21, 22, 23, 24, 25, 26, 27, 28)])];
        MachineInfo machine = new() { MemoryBytes = 1000, Cpus = 4, StorageBytes = 2000, OomScoreMin = 0, KernelVersion = "6.1",
            OsImage = "Linux" };
        Approved.Check("Kubelet/usage", MetricsText.Of(text =>
        {
            ResourceMetrics.Write(text, new NodeUsage(40, 41, 42), containers);
            new CadvisorMetrics(machine, new CgroupUsageReader("/none")).Write(text, containers, sandboxes, now);
        }));
    }
}

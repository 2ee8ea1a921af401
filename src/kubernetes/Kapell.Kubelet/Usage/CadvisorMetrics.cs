using Kapell.Base;
using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Usage;

/// <summary>Writes machine, pod and container metrics under cAdvisor's names, so that existing dashboards work.</summary>
/// <remarks>Kubernetes: vendor/github.com/google/cadvisor/metrics/prometheus.go</remarks>
internal sealed class CadvisorMetrics(MachineInfo machine, CgroupUsageReader cgroups)
{
    public void Write(MetricsText text, IReadOnlyList<ContainerUsage> containers, IReadOnlyList<SandboxUsage> sandboxes, DateTimeOffset now)
    {
        text.Add("cadvisor_version_info", "gauge",
            "Always 1; the labels name the kernel and the operating system.", [(
            MetricsText.Labels(("cadvisorRevision", ""), ("cadvisorVersion", ""), ("dockerVersion", ""),
                ("kernelVersion", machine.KernelVersion), ("osVersion", machine.OsImage)), 1)]);
        List<Entry> entries = [.. containers.Select(Of),
            .. sandboxes.Where(s => s.Kernel is not null).Select(s => new Entry(Labels(s), s.Kernel!))];
        if (cgroups.Read("/") is { } all)
        {
            entries.Add(new Entry(Labels("", "/", "", "", "", ""), all));
        }

        Cpu(text, entries);
        Memory(text, entries);
        Disks(text, entries);
        Stalls(text, entries);
        text.Gauges("container_fs_usage_bytes", "Bytes that the container's writable layer takes.",
            containers.Where(c => c.Stats.WritableLayer is not null).Select(c => (Labels(c), c.Layer.Bytes)));
        Network(text, sandboxes);
        text.Add("container_last_seen", "gauge", "When the container was sampled, in Unix seconds.",
            entries.Select(e => (e.Labels, (double)now.ToUnixTimeSeconds())));
        text.Add(
            "container_start_time_seconds", "gauge", "When the container started, in Unix seconds.",
            containers.Select(c => (Labels(c), (double)c.StartedAt.ToUnixTimeSeconds())));
        text.Add("container_scrape_error", "gauge", "0 if the containers' usage was read.", 0);
        text.Add("machine_cpu_cores", "gauge", "The machine's hardware threads.", (double)machine.Cpus);
        text.Add("machine_memory_bytes", "gauge", "The machine's RAM.", (double)machine.MemoryBytes);
    }

    private static void Cpu(MetricsText text, List<Entry> entries)
    {
        text.Add("container_cpu_usage_seconds_total", "counter", "CPU seconds of the cgroup.",
            entries.Select(e => (e.Labels + ",cpu=\"total\"", e.Usage.CpuSeconds)));
        text.Add("container_cpu_user_seconds_total", "counter", "CPU seconds in user mode.",
            entries.Select(e => (e.Labels, e.Usage.UserSeconds)));
        text.Add("container_cpu_system_seconds_total", "counter", "CPU seconds in the kernel.",
            entries.Select(e => (e.Labels, e.Usage.SystemSeconds)));
        Entry[] limited = [.. entries.Where(e => e.Usage.Periods > 0)];
        text.Add("container_cpu_cfs_periods_total", "counter", "CFS periods in which the cgroup was runnable.",
            limited.Select(e => (e.Labels, (double)e.Usage.Periods)));
        text.Add("container_cpu_cfs_throttled_periods_total", "counter", "CFS periods in which it hit its CPU limit.",
            limited.Select(e => (e.Labels, (double)e.Usage.ThrottledPeriods)));
        text.Add("container_cpu_cfs_throttled_seconds_total", "counter", "Seconds of waiting because of the CPU limit.",
            limited.Select(e => (e.Labels, e.Usage.ThrottledSeconds)));
        text.Add("container_processes", "gauge", "Processes in the cgroup.",
            entries.Select(e => (e.Labels, (double)e.Usage.Processes)));
    }

    private static void Memory(MetricsText text, List<Entry> entries)
    {
        void Gauge(string name, string help, Func<CgroupUsage, long> value) =>
            text.Add(name, "gauge", help, entries.Select(e => (e.Labels, (double)value(e.Usage))));
        Gauge("container_memory_usage_bytes", "All memory charged to the cgroup, with its page cache.",
            u => u.MemoryBytes);
        Gauge("container_memory_working_set_bytes", "Memory without inactive file pages.", u => u.WorkingSetBytes);
        Gauge("container_spec_memory_limit_bytes", "The memory limit of the container; 0 without one.", u => u.MemoryLimit);
        Gauge("container_memory_rss", "Anonymous memory, in bytes.", u => u.RssBytes);
        Gauge("container_memory_cache", "Cached file pages, in bytes.", u => u.CacheBytes);
        Gauge("container_memory_mapped_file", "Mapped file pages, in bytes.", u => u.MappedBytes);
        Gauge("container_memory_swap", "Swapped-out pages, in bytes.", u => u.SwapBytes);
        Gauge("container_memory_max_usage_bytes", "The peak of the cgroup's memory.", u => u.MemoryBytesMost);
        text.Add("container_memory_failcnt", "counter", "How often the cgroup reached its memory limit.",
            entries.Select(e => (e.Labels, (double)e.Usage.MemoryFailures)));
        text.Add("container_oom_events_total", "counter", "OOM kills in the cgroup.",
            entries.Select(e => (e.Labels, (double)e.Usage.OomKills)));
    }

    private static void Disks(MetricsText text, List<Entry> entries)
    {
        void Counter(string name, string help, Func<DiskUsage, long> value) => text.Add(name, "counter", help, entries.SelectMany(
            e => e.Usage.Disks.Select(d => ($"{e.Labels},{MetricsText.Labels(("device", d.Device))}", (double)value(d)))));
        Counter("container_fs_reads_bytes_total", "Bytes read from block devices.", d => d.ReadBytes);
        Counter("container_fs_reads_total", "Reads from block devices.", d => d.Reads);
        Counter("container_fs_writes_bytes_total", "Bytes written to block devices.", d => d.WrittenBytes);
        Counter("container_fs_writes_total", "Writes to block devices.", d => d.Writes);
    }

    private static void Stalls(MetricsText text, List<Entry> entries)
    {
        void Counters(string resource, Func<StallTimes, Cri.V1.PsiStats?> psi)
        {
            Entry[] measured = [.. entries.Where(e => psi(e.Usage.Stalls) is not null)];
            text.Add($"container_pressure_{resource}_stalled_seconds_total", "counter", $"Time in which all tasks waited for {resource}.",
                measured.Select(e => (e.Labels, (psi(e.Usage.Stalls)!.Full?.Total ?? 0) / 1e9)));
            text.Add($"container_pressure_{resource}_waiting_seconds_total", "counter", $"Time in which some task waited for {resource}.",
                measured.Select(e => (e.Labels, (psi(e.Usage.Stalls)!.Some?.Total ?? 0) / 1e9)));
        }

        Counters("cpu", static s => s.Cpu);
        Counters("memory", static s => s.Memory);
        Counters("io", static s => s.Io);
    }

    private static void Network(MetricsText text, IReadOnlyList<SandboxUsage> sandboxes)
    {
        void Counter(string name, string help, Func<NetworkUsage, long> value) => text.Add(name, "counter", help, sandboxes.SelectMany(
            s => s.Network.Select(n => ($"{Labels(s)},{MetricsText.Labels(("interface", n.Interface))}", (double)value(n)))));
        Counter("container_network_receive_bytes_total", "Incoming bytes.", n => n.ReceivedBytes);
        Counter("container_network_receive_packets_total", "Incoming packets.", n => n.ReceivedPackets);
        Counter("container_network_receive_errors_total", "Errors on incoming packets.", n => n.ReceiveErrors);
        Counter("container_network_receive_packets_dropped_total", "Incoming packets that were dropped.",
            n => n.ReceiveDrops);
        Counter("container_network_transmit_bytes_total", "Outgoing bytes.", n => n.SentBytes);
        Counter("container_network_transmit_packets_total", "Outgoing packets.", n => n.SentPackets);
        Counter("container_network_transmit_errors_total", "Errors on outgoing packets.", n => n.SendErrors);
        Counter("container_network_transmit_packets_dropped_total", "Outgoing packets that were dropped.",
            n => n.SendDrops);
    }

    // Fall back to the runtime's statistics if the container has no cgroup, as on a simulated node.
    private static Entry Of(ContainerUsage c) => new(Labels(c), c.Kernel ?? new CgroupUsage
    {
        CpuSeconds = c.CpuSeconds, WorkingSetBytes = (long)c.WorkingSetBytes, MemoryBytes = (long)(c.Stats.Memory?.UsageBytes?.Value ?? 0),
        RssBytes = (long)(c.Stats.Memory?.RssBytes?.Value ?? 0), Stalls = c.Stalls,
    });

    private static string Labels(ContainerUsage c) => Labels(c.Name, c.Cgroup, c.Image, c.Id, c.Namespace, c.Pod);

    private static string Labels(SandboxUsage s) => Labels("", s.Cgroup, s.Image, s.Id, s.Namespace, s.Pod);

    private static string Labels(string container, string id, string image, string name, string ns, string pod) =>
        MetricsText.Labels(("container", container), ("id", id), ("image", image), ("name", name), ("namespace", ns), ("pod", pod));

    private sealed record Entry(string Labels, CgroupUsage Usage);
}

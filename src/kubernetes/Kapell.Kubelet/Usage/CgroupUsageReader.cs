using System.Globalization;
using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Usage;

/// <summary>Reads a cgroup's usage statistics, on cgroup v1 or v2.</summary>
internal sealed class CgroupUsageReader(string mount = "/sys/fs/cgroup", string proc = "/proc")
{
    private const double TicksPerSecond = 100; // USER_HZ, the same on every architecture that .NET runs on
    private const int SectorBytes = 512; // the unit of /proc/diskstats, whatever the device's own
    private const long NoLimit = 1L << 62; // cgroup v1 reports "no limit" as the largest page-aligned long
    private readonly bool _unified = File.Exists(Path.Combine(mount, "cgroup.controllers"));

    /// <param name="path">The path from the hierarchy's root, with a leading slash.</param>
    /// <returns>The usage, or null if the cgroup does not exist.</returns>
    public CgroupUsage? Read(string path)
    {
        string any = _unified ? mount + path : Path.Combine(mount, "memory") + path;
        CgroupUsage? usage = !Directory.Exists(any) ? null : _unified ? ReadUnified(any) : ReadSplit(path);
        return usage is null || path != "/" ? usage
            : usage with { Stalls = MachineStalls(), Disks = usage.Disks.Count > 0 ? usage.Disks : MountedDisks() };
    }

    /// <summary>The PSI of the whole machine, which the kernel also reports with cgroup v1.</summary>
    public StallTimes MachineStalls() => StallTimes.Read(resource => Lines($"{proc}/pressure/{resource}"));

    /// <summary>
    /// The memory available below the cgroup's limit; null without a limit. The page cache counts as available, as in MemAvailable, because
    /// the kernel reclaims it before an OOM kill.
    /// </summary>
    public NodeSignal? MemoryLeft(string path)
    {

        string folder = (_unified ? mount : Path.Combine(mount, "memory")) + path, all = _unified ? "" : "total_";
        long limit = First(folder + (_unified ? "/memory.max" : "/memory.limit_in_bytes"));
        if (limit is 0 or > NoLimit)
        {
            return null;
        }

        Dictionary<string, long> stat = Pairs(folder + "/memory.stat");
        long used = First(folder + (_unified ? "/memory.current" : "/memory.usage_in_bytes"))
            - stat.GetValueOrDefault(all + "inactive_file") - stat.GetValueOrDefault(all + "active_file");
        return new NodeSignal(Math.Clamp(limit - used, 0, limit), limit);
    }

    /// <summary>The PID of one process directly in the cgroup, or 0 if the cgroup is empty.</summary>
    public int FirstProcess(string path) =>
        (int)First(File.Exists((_unified ? mount : Path.Combine(mount, "memory")) + path + "/cgroup.procs")
            ? (_unified ? mount : Path.Combine(mount, "memory")) + path + "/cgroup.procs"
            : "");

    private CgroupUsage ReadSplit(string path)
    {
        string cpu = Path.Combine(mount, "cpu") + path;
        string accounting = Path.Combine(mount, "cpuacct") + path;
        string memory = Path.Combine(mount, "memory") + path;
        Dictionary<string, long> cpuStat = Pairs(cpu + "/cpu.stat");
        Dictionary<string, long> times = Pairs(accounting + "/cpuacct.stat");
        Dictionary<string, long> stat = Pairs(memory + "/memory.stat");
        long used = First(memory + "/memory.usage_in_bytes");
        return new CgroupUsage
        {
            CpuSeconds = First(accounting + "/cpuacct.usage") / 1e9, UserSeconds = times.GetValueOrDefault("user") / TicksPerSecond,
            SystemSeconds = times.GetValueOrDefault("system") / TicksPerSecond, Periods = cpuStat.GetValueOrDefault("nr_periods"),
            ThrottledPeriods = cpuStat.GetValueOrDefault("nr_throttled"),
            ThrottledSeconds = cpuStat.GetValueOrDefault("throttled_time") / 1e9,
            MemoryBytes = used, MemoryBytesMost = First(memory + "/memory.max_usage_in_bytes"),
            WorkingSetBytes = Math.Max(0, used - stat.GetValueOrDefault("total_inactive_file")),
            RssBytes = stat.GetValueOrDefault("total_rss"),
            MemoryLimit = First(memory + "/memory.limit_in_bytes") is < NoLimit and var limit ? limit : 0,
            CacheBytes = stat.GetValueOrDefault("total_cache"), MappedBytes = stat.GetValueOrDefault("total_mapped_file"),
            SwapBytes = stat.GetValueOrDefault("total_swap"), MemoryFailures = First(memory + "/memory.failcnt"),
            OomKills = Pairs(memory + "/memory.oom_control").GetValueOrDefault("oom_kill"),
            Processes = Lines(memory + "/cgroup.procs").Length,
            Disks = Disks(
                Path.Combine(mount, "blkio") + path + "/blkio.throttle.io_service_bytes_recursive",
                Path.Combine(mount, "blkio") + path + "/blkio.throttle.io_serviced_recursive"),
        };
    }

    private static CgroupUsage ReadUnified(string folder)
    {
        Dictionary<string, long> cpu = Pairs(folder + "/cpu.stat");
        Dictionary<string, long> stat = Pairs(folder + "/memory.stat");
        Dictionary<string, long> events = Pairs(folder + "/memory.events");
        long used = First(folder + "/memory.current");
        return new CgroupUsage
        {
            CpuSeconds = cpu.GetValueOrDefault("usage_usec") / 1e6, UserSeconds = cpu.GetValueOrDefault("user_usec") / 1e6,
            SystemSeconds = cpu.GetValueOrDefault("system_usec") / 1e6, Periods = cpu.GetValueOrDefault("nr_periods"),
            ThrottledPeriods = cpu.GetValueOrDefault("nr_throttled"), ThrottledSeconds = cpu.GetValueOrDefault("throttled_usec") / 1e6,
            MemoryBytes = used, MemoryBytesMost = First(folder + "/memory.peak"), MemoryLimit = First(folder + "/memory.max"),
            WorkingSetBytes = Math.Max(0, used - stat.GetValueOrDefault("inactive_file")),
            RssBytes = stat.GetValueOrDefault("anon"), CacheBytes = stat.GetValueOrDefault("file"),
            MappedBytes = stat.GetValueOrDefault("file_mapped"),
            SwapBytes = First(folder + "/memory.swap.current"), MemoryFailures = events.GetValueOrDefault("max"),
            OomKills = events.GetValueOrDefault("oom_kill"), Processes = First(folder + "/pids.current"),
            Disks = UnifiedDisks(folder + "/io.stat"), Stalls = StallTimes.Read(resource => Lines($"{folder}/{resource}.pressure")),
        };
    }

    // cgroup v1 has lines like "8:0 Read 4096", in one file for bytes and in another for operations.
    private static List<DiskUsage> Disks(string bytes, string calls)
    {
        Dictionary<(string, string), long> Read(string file) => Lines(file).Select(l => l.Split(' ')).Where(w => w.Length == 3)
            .GroupBy(w => (w[0], w[1])).ToDictionary(g => g.Key, g => Number(g.First()[2]));
        Dictionary<(string Device, string What), long> sizes = Read(bytes);
        Dictionary<(string Device, string What), long> counts = Read(calls);
        return
        [
            .. sizes.Keys.Select(k => k.Device).Distinct().Select(d => new DiskUsage(
                DeviceName(d), sizes.GetValueOrDefault((d, "Read")), counts.GetValueOrDefault((d, "Read")),
                sizes.GetValueOrDefault((d, "Write")),
                counts.GetValueOrDefault((d, "Write")))),
        ];
    }

    // Each line of io.stat looks like "8:0 rbytes=4096 wbytes=0 rios=1 wios=0 ...".
    private static List<DiskUsage> UnifiedDisks(string file)
    {
        List<DiskUsage> disks = [];
        foreach (string[] words in Lines(file).Select(l => l.Split(' ')).Where(w => w.Length > 1))
        {
            Dictionary<string, long> values = words.Skip(1).Select(w => w.Split('=')).Where(p => p.Length == 2).GroupBy(p => p[0])
                .ToDictionary(g => g.Key, g => Number(g.First()[1]));
            disks.Add(new DiskUsage(
                DeviceName(words[0]), values.GetValueOrDefault("rbytes"), values.GetValueOrDefault("rios"),
                values.GetValueOrDefault("wbytes"), values.GetValueOrDefault("wios")));
        }

        return disks;
    }

    // As cAdvisor does, the root cgroup reports the devices that hold a mounted file system. A line of diskstats is "MAJOR MINOR NAME
    // reads merged sectors ms writes merged sectors ...". btrfs shows an anonymous device number in mountinfo, so devices are also matched
    // by name.
    private List<DiskUsage> MountedDisks()
    {
        HashSet<string> mounted = [.. Lines(proc + "/self/mountinfo").SelectMany(static l => l.Split(' '))];
        return
        [
            .. Lines(proc + "/diskstats").Select(static l => l.Split(' ', StringSplitOptions.RemoveEmptyEntries))
                .Where(w => w.Length >= 10 && (mounted.Contains($"{w[0]}:{w[1]}") || mounted.Contains("/dev/" + w[2])))
                .Select(static w => new DiskUsage(
                    "/dev/" + w[2], Number(w[5]) * SectorBytes, Number(w[3]), Number(w[9]) * SectorBytes, Number(w[7]))),
        ];
    }

    private static string DeviceName(string numbers) =>
        new DirectoryInfo("/sys/dev/block/" + numbers).LinkTarget is { } target ? "/dev/" + Path.GetFileName(target) : numbers;

    private static Dictionary<string, long> Pairs(string file) => Lines(file).Select(l => l.Split(' ')).Where(w => w.Length == 2)
        .GroupBy(w => w[0], StringComparer.Ordinal).ToDictionary(g => g.Key, g => Number(g.First()[1]), StringComparer.Ordinal);

    private static long First(string file) => Number(Lines(file).FirstOrDefault(""));

    private static string[] Lines(string file)
    {
        try
        {
            return File.Exists(file) ? File.ReadAllLines(file) : [];
        }
        catch (IOException)
        {
            return []; // The container ended meanwhile.
        }
    }

    private static long Number(string text) =>
        long.TryParse(text.Trim(), NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : 0;
}

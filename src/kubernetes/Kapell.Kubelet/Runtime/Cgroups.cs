using System.Globalization;
using System.Runtime.Versioning;
using Kapell.Core.Pods;
using Kapell.Kubelet.Model;
using Kapell.Storage;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// Manages pod-level cgroups, which are created before the sandbox and removed after it. The runtime creates the containers' cgroups below
/// them.
/// </summary>
internal interface ICgroups
{
    /// <summary>Creates or updates a cgroup. The path is relative to the hierarchy's root and starts with a slash.</summary>
    void Ensure(string path, PodLimits limits);

    /// <summary>Removes a cgroup and its children; returns false while processes remain in them.</summary>
    bool Remove(string path);

    bool Exists(string path) => true;

    /// <summary>The folders of a cgroup's children.</summary>
    IEnumerable<string> Children(string path) => [];
}

/// <summary>
/// The cgroup paths of pods: <c>/kubepods/burstable/pod&lt;uid&gt;</c>, with Guaranteed pods directly under <c>/kubepods</c>.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class CgroupPaths
{
    public static string ForPod(string root, Pod pod) => pod.Qos switch
    {
        QosClass.Guaranteed => $"{root}/kubepods/pod{pod.Uid}",
        QosClass.Burstable => $"{root}/kubepods/burstable/pod{pod.Uid}",
        _ => $"{root}/kubepods/besteffort/pod{pod.Uid}",
    };

    /// <summary>Converts a cgroup path to its name on disk, which differs with the systemd cgroup driver.</summary>
    public static string OnDisk(KubeletOptions options, string path) => options.SystemdCgroups ? SystemdSlices.PathOf(path) : path;

    /// <summary>The cgroup on disk that containerd or CRI-O makes for a container or a sandbox.</summary>
    public static string OfContainer(KubeletOptions options, Pod pod, string id, bool isCriO) =>
        OnDisk(options, ForPod(options.CgroupRoot, pod)) + (options.SystemdCgroups, isCriO) switch
        {
            (true, true) => $"/crio-{id}.scope",
            (true, false) => $"/cri-containerd-{id}.scope",
            (false, true) => "/crio-" + id,
            (false, false) => "/" + id,
        };

    /// <summary>All possible cgroup paths of a pod, because the QoS class of an orphaned pod is unknown.</summary>
    public static IEnumerable<string> AllFor(string root, string uid) =>
        [$"{root}/kubepods/pod{uid}", $"{root}/kubepods/burstable/pod{uid}", $"{root}/kubepods/besteffort/pod{uid}"];

    /// <summary>True if a pod of any kubelet has a cgroup. That of a starting pod has no process yet.</summary>
    public static bool HasPods(string mount = "/sys/fs/cgroup") => AllFor(mount, "*").Concat(AllFor(mount + "/cpu", "*"))
        .Any(static pods => CgroupFolder.Children(pods[..pods.LastIndexOf('/')], Path.GetFileName(pods)).Length > 0);

    /// <summary>True in an ordinary user's isolated node without a delegated cgroup, whose boot script gives the mount this name.</summary>
    public static bool AreUndelegated =>
        File.ReadLines("/proc/mounts").Any(static mount => mount.StartsWith("undelegated /sys/fs/cgroup ", StringComparison.Ordinal));

    public static ICgroups Detect(string mount = "/sys/fs/cgroup") => AreUndelegated ? new NoCgroups()
        : File.Exists(Path.Combine(mount, "cgroup.controllers")) ? new CgroupsV2(mount) : new CgroupsV1(mount);
}

/// <summary>Stands in on a node whose pods get no cgroups.</summary>
internal sealed class NoCgroups : ICgroups
{
    public void Ensure(string path, PodLimits limits)
    {
        // The node is simulated, or may create no cgroup.
    }

    public bool Remove(string path) => true;
}

/// <summary>Manages cgroup v1, which has one hierarchy per controller.</summary>
[SupportedOSPlatform("linux")]
internal sealed class CgroupsV1(string mount) : ICgroups
{
    public void Ensure(string path, PodLimits limits)
    {
        foreach (string hierarchy in Hierarchies())
        {
            string folder = Path.Join(hierarchy, path);
            Directory.CreateDirectory(folder);
            if (File.Exists(Path.Combine(hierarchy, "cpuset.cpus")))
            {
                InheritCpuset(hierarchy, path);
            }

            Write(folder, "cpu.shares", limits.CpuShares);
            if (limits.CpuQuota != 0)
            {
                Write(folder, "cpu.cfs_period_us", ResourceSettings.PeriodMicroseconds);
                Write(folder, "cpu.cfs_quota_us", limits.CpuQuota);
            }

            if (limits.MemoryBytes != 0)
            {
                Write(folder, "memory.limit_in_bytes", limits.MemoryBytes);
            }

            if (limits.Pids != 0)
            {
                CgroupFolder.Write(folder, "pids.max", CgroupFolder.Most(limits.Pids));
            }
        }
    }

    // In hybrid mode the runtime also creates a cgroup in the unified hierarchy, so remove the path from all hierarchies.
    public bool Remove(string path) => Trees().Aggregate(true, (done, tree) => CgroupFolder.Remove(tree + path) && done);

    public bool Exists(string path) => Trees().Any(tree => Directory.Exists(tree + path));

    public IEnumerable<string> Children(string path) =>
        Hierarchies().Select(tree => tree + path).Where(Directory.Exists).Take(1).SelectMany(static pod => CgroupFolder.Children(pod, "*"));

    private IEnumerable<string> Hierarchies() => Trees().Where(t => !File.Exists(Path.Combine(t, "cgroup.controllers")));

    private IEnumerable<string> Trees() => Directory.Exists(mount)
        ? Directory.EnumerateDirectories(mount)
            .Where(d => new FileInfo(d).LinkTarget is null && File.Exists(Path.Combine(d, "cgroup.procs")))
        : [];

    // A new cpuset accepts no process until its cpuset.cpus and cpuset.mems are set: copy them from the parent.
    private static void InheritCpuset(string hierarchy, string path)
    {
        string parent = hierarchy;
        foreach (string part in path.Split('/', StringSplitOptions.RemoveEmptyEntries))
        {
            string folder = Path.Combine(parent, part);
            foreach (string file in (ReadOnlySpan<string>)["cpuset.cpus", "cpuset.mems"])
            {
                string own = Path.Combine(folder, file);
                if (File.Exists(own) && File.ReadAllText(own).Trim().Length == 0)
                {
                    UnsyncedFile.WriteText(own, File.ReadAllText(Path.Combine(parent, file)));
                }
            }

            parent = folder;
        }
    }

    private static void Write(string folder, string file, long value) =>
        CgroupFolder.Write(folder, file, value.ToString(CultureInfo.InvariantCulture));
}

/// <summary>Manages cgroup v2, which has one unified hierarchy whose controllers are enabled from the top down.</summary>
[SupportedOSPlatform("linux")]
internal sealed class CgroupsV2(string mount) : ICgroups
{
    private static readonly string[] Controllers = ["cpu", "memory", "pids", "cpuset", "io", "hugetlb"];

    public void Ensure(string path, PodLimits limits)
    {
        string folder = mount;
        foreach (string part in path.Split('/', StringSplitOptions.RemoveEmptyEntries))
        {
            EnableControllers(folder);
            folder = Path.Combine(folder, part);
            Directory.CreateDirectory(folder);
        }

        CgroupFolder.Write(folder, "cpu.weight", limits.CpuWeight.ToString(CultureInfo.InvariantCulture));
        CgroupFolder.Write(folder, "cpu.max",
            limits.CpuQuota > 0 ? $"{limits.CpuQuota} {ResourceSettings.PeriodMicroseconds}"
                : $"max {ResourceSettings.PeriodMicroseconds}");
        CgroupFolder.Write(folder, "memory.max", CgroupFolder.Most(limits.MemoryBytes));
        if (limits.Pids != 0)
        {
            CgroupFolder.Write(folder, "pids.max", CgroupFolder.Most(limits.Pids));
        }
    }

    public bool Remove(string path) => CgroupFolder.Remove(mount + path);

    public bool Exists(string path) => Directory.Exists(mount + path);

    public IEnumerable<string> Children(string path) => Exists(path) ? CgroupFolder.Children(mount + path, "*") : [];

    private static void EnableControllers(string folder)
    {
        string available = Path.Combine(folder, "cgroup.controllers");
        string control = Path.Combine(folder, "cgroup.subtree_control");
        if (!File.Exists(available) || !File.Exists(control))
        {
            return;
        }

        string[] have = File.ReadAllText(available).Split([' ', '\n'], StringSplitOptions.RemoveEmptyEntries);
        string[] on = File.ReadAllText(control).Split([' ', '\n'], StringSplitOptions.RemoveEmptyEntries);
        string[] add = [.. Controllers.Where(c => have.Contains(c) && !on.Contains(c)).Select(c => "+" + c)];
        if (add.Length > 0)
        {
            UnsyncedFile.WriteText(control, string.Join(' ', add));
        }
    }
}

/// <summary>Operations on one directory of a cgroup file system.</summary>
[SupportedOSPlatform("linux")]
internal static class CgroupFolder
{
    /// <summary>Formats a limit for a control file; <c>max</c> means unlimited.</summary>
    public static string Most(long value) => value > 0 ? value.ToString(CultureInfo.InvariantCulture) : "max";

    /// <summary>Writes a control file; does nothing if the kernel does not provide the file.</summary>
    public static void Write(string folder, string file, string value)
    {
        string path = Path.Combine(folder, file);
        if (File.Exists(path))
        {
            UnsyncedFile.WriteText(path, value);
        }
    }

    /// <summary>The child cgroups whose names match; none if the cgroup is missing, or another program has just removed it.</summary>
    public static string[] Children(string folder, string pattern)
    {
        try
        {
            return Directory.GetDirectories(folder, pattern);
        }
        catch (DirectoryNotFoundException)
        {
            return [];
        }
    }

    /// <summary>Removes a cgroup and its children with rmdir; the kernel removes the control files itself.</summary>
    public static bool Remove(string folder)
    {
        if (!Directory.Exists(folder))
        {
            return true;
        }

        bool empty = true;
        foreach (string child in Children(folder, "*"))
        {
            empty &= Remove(child);
        }

        return empty && Native.RemoveFolder(folder);
    }
}

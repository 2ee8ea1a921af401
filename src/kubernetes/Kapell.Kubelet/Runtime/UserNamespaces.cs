using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// Gives each pod with <c>hostUsers: false</c> a range of host UIDs and GIDs that no other pod has (KEP-127). The file <c>userns</c> in the
/// pod's folder, in upstream's format, is the only record, so ranges survive a restart and a change of kubelet.
/// </summary>
/// <remarks>Kubernetes: pkg/kubelet/userns</remarks>
internal sealed class UserNamespaces(KubeletOptions options)
{
    /// <summary>Ranges are multiples of this size, and lower IDs are reserved for the host.</summary>
    public const long Unit = 65536;

    private const string Failure = "CreatePodSandboxError";
    private const string Owner = "kubelet";
    private readonly Lock _lock = new(); // makes finding a free range and recording it one step

    /// <summary>The pod's user namespace, allocated on first use; null for a pod that shares the host's.</summary>
    /// <exception cref="StartException">No range is free, or the subordinate IDs are unusable.</exception>
    public UserNamespace? Of(Pod pod)
    {
        if (!pod.HasOwnUsers)
        {
            return null;
        }

        lock (_lock)
        {
            (long first, long count) = Recorded(options.PodDir(pod.Uid)) ?? Allocate(pod.Uid);
            IDMapping mapping = new() { HostId = (uint)first, Length = (uint)count };
            return new UserNamespace { Mode = NamespaceMode.Pod, Uids = { mapping }, Gids = { mapping } };
        }
    }

    /// <summary>Frees the range of a pod whose containers have ended.</summary>
    public void Release(string uid)
    {
        lock (_lock)
        {
            if (File.Exists(FileIn(options.PodDir(uid))))
            {
                File.Delete(FileIn(options.PodDir(uid)));
            }
        }
    }

    private static string FileIn(string podDir) => Path.Combine(podDir, "userns");

    private static (long First, long Count)? Recorded(string podDir)
    {
        try
        {
            return File.Exists(FileIn(podDir))
                && JsonBytes.ParseObject(File.ReadAllBytes(FileIn(podDir))).Items("uidMappings").FirstOrDefault() is { } mapping
                    ? (mapping.Long("hostId"), mapping.Long("length")) : null;
        }
        catch (Exception e) when (e is JsonException or FormatException)
        {
            // The pod may be running with an unknown range, so no other range is known to be free.
            throw new StartException(Failure, $"{FileIn(podDir)} is damaged ({e.Message}): delete the pod with that UID");
        }
    }

    private (long First, long Count) Allocate(string uid)
    {
        (long first, long end) = Pool();
        long count = options.IdsPerPod;
        foreach ((long from, long length) in (Directory.Exists(options.PodsDir) ? Directory.GetDirectories(options.PodsDir) : [])
            .Select(Recorded).OfType<(long, long)>().Order())
        {
            first = from < first + count ? Math.Max(first, from + length) : first;
        }

        if (first + count > end)
        {
            throw new StartException(Failure, $"no range of {count} user IDs is free: give {Owner} more in {options.SubordinateUids}");
        }

        JsonArray Mappings() => new(new JsonObject { ["hostId"] = first, ["containerId"] = 0, ["length"] = count });
        JsonObject record = new() { ["uidMappings"] = Mappings(), ["gidMappings"] = Mappings() };
        AtomicFile.Write(FileIn(options.PodDir(uid)), JsonBytes.Of(record));
        return (first, count);
    }

    /// <summary>The subordinate IDs of the user <c>kubelet</c>; without such an entry, all IDs above the host's.</summary>
    private (long First, long End) Pool()
    {
        string[][] entries = [.. (File.Exists(options.SubordinateUids) ? File.ReadAllLines(options.SubordinateUids) : [])
            .Select(static line => line.Trim().Split(':')).Where(static entry => entry[0] == Owner)];
        return entries switch
        {
            [] => (options.IdsPerPod, uint.MaxValue), // the last ID is (uid_t)-1, which cannot be mapped
            [[_, string from, string size]] when uint.TryParse(from, CultureInfo.InvariantCulture, out uint first) && first >= Unit
                && uint.TryParse(size, CultureInfo.InvariantCulture, out uint count) =>
                (first, Math.Min((long)first + count, uint.MaxValue)),
            _ => throw new StartException(Failure,
                $"{options.SubordinateUids} must have one line {Owner}:FIRST:COUNT, with FIRST at least {Unit}"),
        };
    }
}

using System.Collections.Concurrent;
using System.Runtime.Versioning;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Usage;
using Kapell.Machinery;

namespace Kapell.Kubelet.Volumes;

/// <summary>A claim whose files endanger the node's disk, with the pods that write to it.</summary>
internal sealed record ClaimOverrun(string Message, string[] PodUids);

/// <summary>
/// Finds the local-path volumes that fill the node's disk. A folder has no size limit, and many applications live beyond their claims, so
/// a volume counts only while the disk is short, and only if its excess is more than all the room that is left. Thread-safe.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class ClaimOverruns(KubeletOptions options, Func<string, FileSystemUsage?> fileSystem, TimeProvider time)
{
    private const long ShortMin = 512L << 20, ShortMax = 5L << 30;

    /// <summary>A fifth: DiskPressure, which keeps all new pods off the node, begins at 15 %.</summary>
    private const int ShortParts = 5;

    /// <summary>A folder is measured again after this many times the duration of its last walk.</summary>
    private const int WalkPauses = 20;
    private readonly ConcurrentDictionary<(string PodUid, string Folder), Claim> _claims = new();
    private readonly ConcurrentDictionary<string, (long Bytes, long At, TimeSpan Took)> _sizes = new(StringComparer.Ordinal);

    /// <summary>Notes that a pod writes to a volume. Volumes of other provisioners are left alone.</summary>
    /// <exception cref="VolumeException">The pod has not started, and its volume is overrun.</exception>
    public void Add(string podUid, KubeObject volume, bool hasStarted)
    {
        if (!options.Eviction.BeyondClaims || LocalPathName.FolderOf(volume, options.LocalPathDir) is not { } folder)
        {
            return;
        }

        Claim claim = new($"{volume.Spec.Get("claimRef").Text("namespace")}/{volume.Spec.Get("claimRef").Text("name")}", folder,
            ResourceAmounts.Whole(ResourceAmounts.Of(volume.Spec.Get("capacity"), "storage")));
        if (!hasStarted && Worst([claim]) is (_, string message))
        {
            throw new VolumeException(message) { Reason = LocalPathName.OverrunReason };
        }

        _claims[(podUid, folder)] = claim;
    }

    public void Forget(string podUid)
    {
        foreach ((string, string) key in _claims.Keys.Where(k => k.PodUid == podUid))
        {
            _claims.TryRemove(key, out _);
        }

        foreach (string folder in _sizes.Keys.Except(_claims.Keys.Select(static k => k.Folder)))
        {
            _sizes.TryRemove(folder, out _);
        }
    }

    /// <summary>Of the volumes that these pods write to, the one that is furthest beyond its claim; null if none is overrun.</summary>
    public ClaimOverrun? Find(IReadOnlySet<string> podUids)
    {
        KeyValuePair<(string PodUid, string Folder), Claim>[] used = [.. _claims.Where(c => podUids.Contains(c.Key.PodUid))];
        if (used.Length == 0 || Worst(used.Select(static c => c.Value).Distinct()) is not (Claim claim, string message))
        {
            return null;
        }

        return new ClaimOverrun(message, [.. used.Where(c => c.Key.Folder == claim.Folder).Select(static c => c.Key.PodUid)]);
    }

    private (Claim Claim, string Message)? Worst(IEnumerable<Claim> claims)
    {
        if (fileSystem(options.RootDir) is not { CapacityBytes: > 0 } disk
            || disk.AvailableBytes >= Math.Clamp(disk.CapacityBytes / ShortParts, ShortMin, ShortMax))
        {
            return null;
        }

        // A volume on a disk of its own harms neither the store nor the other pods.
        (Claim? claim, long bytes) = claims.Where(c => fileSystem(c.Folder)?.CapacityBytes == disk.CapacityBytes)
            .Select(c => (Claim: c, Bytes: SizeOf(c.Folder))).OrderByDescending(static c => c.Bytes - c.Claim.Bytes).FirstOrDefault();
        if (claim is null || bytes - claim.Bytes <= disk.AvailableBytes)
        {
            return null;
        }

        return (claim, $"The claim {claim.Name} of {claim.Bytes >> 20} MiB holds {bytes >> 20} MiB, and the node's disk is nearly full. "
            + "Its files stay. Its pods start again once the disk has room, the files are fewer, or the claim asks for as much storage. ");
    }

    private long SizeOf(string folder)
    {
        if (_sizes.TryGetValue(folder, out (long Bytes, long At, TimeSpan Took) known)
            && time.GetElapsedTime(known.At) < known.Took * WalkPauses)
        {
            return known.Bytes;
        }

        long began = time.GetTimestamp();
        using OpenFolder open = OpenFolder.Open(folder);
        long bytes = open.BytesUsed();
        _sizes[folder] = (bytes, time.GetTimestamp(), time.GetElapsedTime(began));
        return bytes;
    }

    /// <param name="Name">The claim's namespace and name.</param>
    private sealed record Claim(string Name, string Folder, long Bytes);
}

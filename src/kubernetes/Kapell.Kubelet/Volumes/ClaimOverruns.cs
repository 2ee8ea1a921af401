using System.Collections.Concurrent;
using System.Runtime.Versioning;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Usage;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Volumes;

/// <summary>A claim whose files endanger the node's disk, with the pods that write to it.</summary>
/// <param name="GraceSeconds">The time in which the volume, at its pace, takes a quarter of the room that is left.</param>
internal sealed record ClaimOverrun(string Message, string[] PodUids, long GraceSeconds);

/// <summary>
/// Finds the local-path volume that fills the node's disk. A folder has no size limit, and many applications live beyond their claims.
/// Stopping a pod frees nothing, so a volume counts only if it grows while the disk is short. A claim may also be larger than the disk; its
/// pod runs until the last room, without which the store would stop. Thread-safe.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class ClaimOverruns(KubeletOptions options, Func<string, FileSystemUsage?> fileSystem, TimeProvider time, ILogger log)
{
    /// <summary>The disk is short when less than a fifth of it is free, or than this. At 15%, the node takes no new pods.</summary>
    private const long ShortMin = 512L << 20;

    /// <summary>A folder is measured again after this many times its last walk, or once an eighth of the room is gone.</summary>
    private const int WalkPauses = 20;

    /// <summary>Growth counts for this long, so that a database that has weeks of room left keeps running.</summary>
    private static readonly TimeSpan Window = TimeSpan.FromHours(1);

    /// <summary>The time from a verdict to the end of a pod without a grace period.</summary>
    private static readonly TimeSpan StopTakes = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PauseMin = TimeSpan.FromMilliseconds(50), PauseMax = TimeSpan.FromSeconds(2);
    private readonly ConcurrentDictionary<(string PodUid, string Folder), Claim> _claims = new();

    /// <summary>The measurements of each folder since the disk became short.</summary>
    private readonly ConcurrentDictionary<string, Growth> _growths = new(StringComparer.Ordinal);

    /// <summary>The folders whose pods were stopped since the disk became short.</summary>
    private readonly StoppedVolumes _stopped = new(Path.Combine(options.RootDir, "stopped-claims"), log);
    private (long Available, long At) _lastLook;

    /// <summary>The free bytes that no volume may take; 0 for none. Below half of them, the store gives up its reserve.</summary>
    public long LastRoom { get; init; } = 128L << 20;

    /// <summary>Notes that a pod writes to a volume. Volumes of other provisioners are left alone.</summary>
    /// <exception cref="VolumeException">The pod has not started, and its predecessor was stopped for this volume.</exception>
    public void Add(string podUid, KubeObject volume, bool hasStarted)
    {
        if (!options.Eviction.BeyondClaims || LocalPathName.FolderOf(volume, options.LocalPathDir) is not { } folder)
        {
            return;
        }

        Claim claim = new($"{volume.Spec.Get("claimRef").Text("namespace")}/{volume.Spec.Get("claimRef").Text("name")}", folder,
            ResourceAmounts.Whole(ResourceAmounts.Of(volume.Spec.Get("capacity"), "storage")));
        if (!hasStarted && _stopped.Contains(folder) && ShortDisk() is { } disk)
        {
            Sample size = Measure(folder, disk).Last;
            if (size.Bytes - claim.Bytes > disk.AvailableBytes || disk.AvailableBytes < 2 * LastRoom)
            {
                throw new VolumeException(MessageOf(claim, size)) { Reason = LocalPathName.OverrunReason };
            }

            _stopped.Remove(folder);
            _growths.TryRemove(folder, out _);
        }

        _claims[(podUid, folder)] = claim;
    }

    public void Forget(string podUid)
    {
        foreach ((string, string) key in _claims.Keys.Where(k => k.PodUid == podUid))
        {
            _claims.TryRemove(key, out _);
        }

        foreach (string folder in _growths.Keys.Except(_claims.Keys.Select(static k => k.Folder)))
        {
            _growths.TryRemove(folder, out _);
        }
    }

    /// <summary>Returns the pause before the next <see cref="Find"/>: the time in which the disk loses an eighth of its room.</summary>
    /// <remarks>Only one loop may call this, because it compares the free space with that of its last call.</remarks>
    public TimeSpan NextPause()
    {
        long available = _claims.IsEmpty ? 0 : Room.Of(fileSystem(options.RootDir))?.AvailableBytes ?? 0;
        (long lost, TimeSpan within) = (_lastLook.Available - available, time.GetElapsedTime(_lastLook.At));
        _lastLook = (available, time.GetTimestamp());
        if (lost <= 0)
        {
            return PauseMax;
        }

        double seconds = within.TotalSeconds * available / 8 / lost;
        return TimeSpan.FromSeconds(Math.Clamp(seconds, PauseMin.TotalSeconds, PauseMax.TotalSeconds));
    }

    /// <summary>Finds the volume of these pods that fills the disk, and holds back its next pods. Null if there is none.</summary>
    public ClaimOverrun? Find(IReadOnlySet<string> podUids)
    {
        if (ShortDisk() is not { } disk)
        {
            _growths.Clear();
            _stopped.Clear();
            return null;
        }

        ILookup<Claim, string> writers = _claims.Where(c => podUids.Contains(c.Key.PodUid))
            .ToLookup(static c => c.Value, static c => c.Key.PodUid);
        List<(Claim Claim, Growth Growth)> suspects = FindSuspects(writers.Select(static w => w.Key), disk);
        if (suspects.Count == 0)
        {
            return null;
        }

        (Claim claim, Growth growth) = suspects.MaxBy(static s => s.Growth.Bytes);
        bool hasGrownMuch = growth.Bytes > disk.AvailableBytes / 8;
        bool areSuspectsTheCause = suspects.Sum(static s => Math.Max(0, s.Growth.Bytes)) >= growth.LostRoom / 2;
        if (!hasGrownMuch || !areSuspectsTheCause)
        {
            return null;
        }

        _stopped.Add(claim.Folder);
        long grace = (long)(disk.AvailableBytes / 4 / Math.Max(1, BytesPerSecond(growth)));
        return new ClaimOverrun(MessageOf(claim, growth.Last), [.. writers[claim]], grace);
    }

    private static string MessageOf(Claim claim, Sample size) =>
        $"The claim {claim.Name} of {claim.Bytes >> 20} MiB holds "
        + (size.Files is { } files ? $"{files} files" : $"{size.Bytes >> 20} MiB")
        + ", and has nearly filled the node's disk. Its files stay. Its pods start again once the disk has room. ";

    private Room? ShortDisk() => Room.Of(fileSystem(options.RootDir)) is { } disk
        && disk.AvailableBytes < Math.Max(disk.CapacityBytes / 5, ShortMin) ? disk : null;

    private double BytesPerSecond(Growth growth)
    {
        double seconds = time.GetElapsedTime(growth.Previous.At, growth.Last.At).TotalSeconds;
        return Math.Max(0, growth.Last.Bytes - growth.Previous.Bytes) / Math.Max(0.001, seconds);
    }

    /// <summary>
    /// Measures the volumes. Returns those whose excess over their claim is more than the disk's free space, and those that are about to
    /// take the <see cref="LastRoom"/>.
    /// </summary>
    private List<(Claim Claim, Growth Growth)> FindSuspects(IEnumerable<Claim> claims, Room disk)
    {
        List<(Claim, Growth)> found = [];

        // A volume on a disk of its own harms neither the store nor the other pods.
        foreach (Claim claim in claims.Where(c => fileSystem(c.Folder)?.CapacityBytes == disk.CapacityBytes))
        {
            try
            {
                Growth growth = Measure(claim.Folder, disk);
                double untilStopped = BytesPerSecond(growth) * (StopTakes + growth.Last.Took).TotalSeconds;
                bool takesLastRoom = LastRoom > 0 && disk.AvailableBytes - untilStopped < LastRoom;
                if (takesLastRoom || growth.Last.Bytes - claim.Bytes > disk.AvailableBytes)
                {
                    found.Add((claim, growth));
                }
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                Log.TaskFailed(log, $"measuring the volume of the claim {claim.Name}", e.Message);
            }
        }

        return found;
    }

    private Growth Measure(string folder, Room disk)
    {
        Growth? known = _growths.GetValueOrDefault(folder);
        if ((known?.Last.Files is null) != (disk.BytesPerInode is null))
        {
            known = null; // Bytes and inodes cannot be compared.
        }

        if (known is not null && time.GetElapsedTime(known.Last.At) < known.Last.Took * WalkPauses
            && disk.AvailableBytes >= known.Last.Available / 8 * 7)
        {
            return known;
        }

        long began = time.GetTimestamp();
        using OpenFolder open = OpenFolder.Open(folder);
        (long bytes, long inodes) = open.Used();
        Sample now = new(inodes * disk.BytesPerInode ?? bytes, disk.AvailableBytes, time.GetTimestamp(), time.GetElapsedTime(began))
        {
            Files = disk.BytesPerInode is null ? null : inodes,
        };
        Growth growth = new(known?.First ?? now, known?.Last ?? now, now);

        // The comparison starts anew once other files have taken more room, or they would hide this volume's later growth.
        bool haveOthersTakenMore = growth.LostRoom - growth.Bytes > Math.Max(growth.Bytes, now.Available / 8);
        bool isWindowOver = time.GetElapsedTime(growth.First.At) > Window;
        _growths[folder] = haveOthersTakenMore || isWindowOver ? new Growth(now, now, now) : growth;
        return growth;
    }

    /// <param name="Name">The claim's namespace and name.</param>
    private sealed record Claim(string Name, string Folder, long Bytes);

    /// <summary>The disk's free bytes or free inodes, whichever are scarcer. An inode counts as its share of the bytes.</summary>
    /// <param name="BytesPerInode">Null if the bytes are scarcer.</param>
    private sealed record Room(long AvailableBytes, long CapacityBytes, long? BytesPerInode)
    {
        public static Room? Of(FileSystemUsage? disk)
        {
            if (disk is not { CapacityBytes: > 0 })
            {
                return null;
            }

            long share = disk.Inodes > 0 ? disk.CapacityBytes / disk.Inodes : 0; // btrfs reports no inodes
            bool areInodesScarcer = share > 0 && disk.InodesFree * share < disk.AvailableBytes;
            return areInodesScarcer ? new(disk.InodesFree * share, disk.CapacityBytes, share)
                : new(disk.AvailableBytes, disk.CapacityBytes, null);
        }
    }

    /// <param name="Available">The disk's free bytes at that time.</param>
    private sealed record Sample(long Bytes, long Available, long At, TimeSpan Took)
    {
        /// <summary>Null unless the inodes are scarcer than the bytes; see <see cref="Room"/>.</summary>
        public long? Files { get; init; }
    }

    private sealed record Growth(Sample First, Sample Previous, Sample Last)
    {
        public long Bytes => Last.Bytes - First.Bytes;

        /// <summary>The free space that the disk has lost in the same time, to any file.</summary>
        public long LostRoom => First.Available - Last.Available;
    }
}

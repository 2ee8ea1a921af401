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
/// <param name="lastRoom">See <see cref="LastRoomWatch"/>.</param>
[SupportedOSPlatform("linux")]
internal sealed class ClaimOverruns(
    KubeletOptions options, Func<string, FileSystemUsage?> fileSystem, TimeProvider time, ILogger log,
    long lastRoom = ClaimOverruns.UsualLastRoom)
{
    /// <summary>The disk is short when less than a fifth of it is free, or than this. At 15%, the node takes no new pods.</summary>
    private const long ShortMin = 512L << 20;

    /// <summary>The free bytes that no volume may take. Below half of them, the store gives up its reserve.</summary>
    private const long UsualLastRoom = 128L << 20;

    /// <summary>A folder is measured again after this many times its last walk, or once an eighth of the room is gone.</summary>
    private const int WalkPauses = 20;

    /// <summary>Growth counts for this long, so that a database that has weeks of room left keeps running.</summary>
    private static readonly TimeSpan Window = TimeSpan.FromHours(1);
    private static readonly TimeSpan PauseMin = TimeSpan.FromMilliseconds(50), PauseMax = TimeSpan.FromSeconds(2);
    private readonly ConcurrentDictionary<(string PodUid, string Folder), Claim> _claims = new();

    /// <summary>The measurements of each folder since the disk became short.</summary>
    private readonly ConcurrentDictionary<string, Growth> _growths = new(StringComparer.Ordinal);

    /// <summary>The folders whose pods were stopped since the disk became short.</summary>
    private readonly StoppedVolumes _stopped = new(Path.Combine(options.RootDir, "stopped-claims"), log);
    private readonly LastRoomWatch _lastRoom = new(lastRoom);
    private (long Available, long At) _lastLook;
    private bool _countsInodes;
    private UnlinkedScan? _unlinked;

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
            if (size.Bytes - claim.Bytes > disk.AvailableBytes || disk.AvailableBytes < 2 * lastRoom)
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

    /// <summary>Finds the volumes of these pods that fill the disk, and holds back their next pods.</summary>
    /// <remarks>Only one loop may call this.</remarks>
    public IReadOnlyList<ClaimOverrun> Find(IReadOnlySet<string> podUids)
    {
        if (ShortDisk() is not { } disk)
        {
            _growths.Clear();
            _stopped.Clear();
            _lastRoom.Forget();
            return [];
        }

        ILookup<Claim, string> writers = _claims.Where(c => podUids.Contains(c.Key.PodUid))
            .ToLookup(static c => c.Value, static c => c.Key.PodUid);
        Dictionary<Claim, Growth> growths = MeasureAll(writers.Select(static w => w.Key), disk);
        Dictionary<string, long> sizes =
            growths.DistinctBy(static g => g.Key.Folder).ToDictionary(static g => g.Key.Folder, static g => g.Value.Last.Bytes);
        if (_countsInodes != disk.BytesPerInode.HasValue)
        {
            _countsInodes = !_countsInodes;
            _lastRoom.Forget(); // Bytes and inodes cannot be compared.
        }

        string[] folders = _lastRoom.Find(sizes, disk.AvailableBytes, time.GetElapsedTime(0));
        if (folders.Length == 0 && FurthestBeyondItsClaim(growths, disk) is { } furthest)
        {
            folders = [furthest.Folder];
        }

        Array.ForEach(folders, _stopped.Add);
        return [.. growths.Where(g => folders.Contains(g.Key.Folder)).Select(g =>
            new ClaimOverrun(MessageOf(g.Key, g.Value.Last), [.. writers[g.Key]], GraceSeconds(g.Value, disk, folders.Length)))];
    }

    /// <summary>Finds the volume that fills the disk, among those that exceed their claim by more than the free space.</summary>
    private static Claim? FurthestBeyondItsClaim(Dictionary<Claim, Growth> growths, Room disk)
    {
        KeyValuePair<Claim, Growth>[] suspects = [.. growths.Where(g => g.Value.Last.Bytes - g.Key.Bytes > disk.AvailableBytes)];
        if (suspects.Length == 0)
        {
            return null;
        }

        (Claim claim, Growth growth) = suspects.MaxBy(static s => s.Value.Bytes);
        bool hasGrownMuch = growth.Bytes > disk.AvailableBytes / 8;
        bool areSuspectsTheCause = suspects.Sum(static s => Math.Max(0, s.Value.Bytes)) >= growth.LostRoom / 2;
        return hasGrownMuch && areSuspectsTheCause ? claim : null;
    }

    private static string MessageOf(Claim claim, Sample size) =>
        $"The claim {claim.Name} of {claim.Bytes >> 20} MiB holds "
        + (size.Files is { } files ? $"{files} files" : $"{size.Bytes >> 20} MiB")
        + (size.Bytes > claim.Bytes ? ", and has nearly filled the node's disk" : ", and has grown on a disk that is nearly full")
        + ". Its files stay. New pods start once the disk has room. ";

    private Room? ShortDisk() => Room.Of(fileSystem(options.RootDir)) is { } disk
        && disk.AvailableBytes < Math.Max(disk.CapacityBytes / 5, ShortMin) ? disk : null;

    /// <param name="volumes">The number of volumes that share the room while their pods end.</param>
    private long GraceSeconds(Growth growth, Room disk, int volumes)
    {
        double seconds = Math.Max(0.001, time.GetElapsedTime(growth.Previous.At, growth.Last.At).TotalSeconds);
        double bytesPerSecond = (growth.Last.Bytes - growth.Previous.Bytes) / seconds;
        return (long)(disk.AvailableBytes / 4 / Math.Max(1, Math.Max(volumes * bytesPerSecond, _lastRoom.BytesPerSecond)));
    }

    private Dictionary<Claim, Growth> MeasureAll(IEnumerable<Claim> claims, Room disk)
    {
        Dictionary<Claim, Growth> found = [];

        // A volume on a disk of its own harms neither the store nor the other pods.
        foreach (Claim claim in claims.Where(c => fileSystem(c.Folder)?.CapacityBytes == disk.CapacityBytes))
        {
            try
            {
                found[claim] = Measure(claim.Folder, disk);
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

        if (known is not null && IsRecent(known.Last, disk))
        {
            return known;
        }

        using OpenFolder open = OpenFolder.Open(folder);
        StorageUse deleted = FindUnlinked(folder, disk).UsedIn(open);
        long began = time.GetTimestamp();
        (long Bytes, long Inodes) named = open.Used();
        (long bytes, long inodes) = (named.Bytes + deleted.Bytes, named.Inodes + deleted.Inodes);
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

    private bool IsRecent(Sample sample, Room disk) =>
        time.GetElapsedTime(sample.At) < sample.Took * WalkPauses && disk.AvailableBytes >= sample.Available / 8 * 7;

    /// <summary>One scan serves all volumes, because it looks at every process.</summary>
    private UnlinkedFiles FindUnlinked(string folder, Room disk)
    {
        if (_unlinked is not { } scan || !IsRecent(scan.Sample, disk))
        {
            long began = time.GetTimestamp();
            UnlinkedFiles files = UnlinkedFiles.Scan(folder);
            _unlinked = scan = new(files, new Sample(0, disk.AvailableBytes, time.GetTimestamp(), time.GetElapsedTime(began)));
        }

        return scan.Files;
    }

    private sealed record UnlinkedScan(UnlinkedFiles Files, Sample Sample);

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

using System.Runtime.Versioning;
using Kapell.Client.Queues;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Usage;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.LocalPath;

/// <summary>Erases the <see cref="DeletedVolumes"/> whose time is over, and the oldest large ones while the disk is short.</summary>
[SupportedOSPlatform("linux")]
internal sealed class DeletedVolumeSweeper(
    DeletedVolumes deleted, Func<string, FileSystemUsage?> fileSystem, TimeProvider time, ILogger log) : IReconciler<string>, IDisposable
{
    /// <summary>A folder stays this much longer than the wall clock says, so that a clock that is briefly wrong erases nothing.</summary>
    public static readonly TimeSpan Grace = TimeSpan.FromHours(1);

    private const long LastReserve = 256L << 20, ReserveMin = 1L << 30, ReserveMax = 10L << 30;

    /// <summary>The reserve while a copy runs: below the sixth that a copy leaves, and above the 15 % of DiskPressure.</summary>
    private const double ShareBesideCopy = 0.155;
    private const long FastDiskBytesPerSecond = 1L << 30;
    private static readonly TimeSpan PauseMin = TimeSpan.FromSeconds(1), PauseMax = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan RetryAfter = TimeSpan.FromMinutes(10);
    private readonly WorkQueue<string> _queue = new(time);
    private readonly Dictionary<long, long> _failedAt = []; // timestamps, by the deletion's number
    private Dictionary<string, long> _sizes = []; // bytes, by path
    private Dictionary<string, long> _expiredAt = []; // timestamps, by path
    private bool _hasBegun;

    public string Name => "local-path-deleted";

    /// <summary>Is told of each volume that is erased before its time.</summary>
    public Action<string>? OnErasedEarly { get; init; }

    /// <summary>Makes the disk count the room of deleted files as free, which btrfs otherwise does half a minute later.</summary>
    public Action? Settle { get; init; }

    /// <summary>Frees other room, before the first round.</summary>
    public Action? AtStart { get; init; }

    /// <summary>The free bytes below which deleted volumes are erased early.</summary>
    public static long ReserveOf(long diskBytes) => Math.Max(diskBytes / 6, Math.Clamp(diskBytes / 4, ReserveMin, ReserveMax));

    /// <summary>Measures the folders, in the order in which a disk that fills up loses them.</summary>
    public static List<KeptFolder> Survey(DeletedVolumes deleted, Func<string, FileSystemUsage?> fileSystem)
    {
        if (fileSystem(deleted.Folder) is not { } disk)
        {
            return [];
        }

        (DeletedVolume Deleted, long Bytes)[] all = [.. deleted.List()
            .Where(static volume => !DeletedVolumes.IsBeingErased(volume) && !volume.Name.Any(char.IsWhiteSpace))
            .Select(static volume => (volume, Bytes: Measure(volume))).OrderBy(sized => sized.Bytes <= TinyOf(disk))];
        (long free, long left) = (disk.AvailableBytes, all.Sum(static sized => sized.Bytes));
        List<KeptFolder> folders = [];
        foreach ((DeletedVolume volume, long bytes) in all)
        {
            long reserve = left <= TinyOf(disk) ? ReserveMin : ReserveOf(disk.CapacityBytes);
            folders.Add(new KeptFolder(volume, bytes, Room: free - reserve, SpareInodesOf(disk)));
            (free, left) = (free + bytes, left - bytes);
        }

        return folders;
    }

    public Task RunAsync(CancellationToken stopping)
    {
        Wake();
        return new ReconcilerHost<string>(this, _queue, log).RunAsync(1, stopping);
    }

    /// <summary>Asks for a round. Without deleted volumes, no timer runs.</summary>
    public void Wake() => _queue.Add(DeletedVolumes.FolderName);

    public Task<ReconcileResult> ReconcileAsync(string key, CancellationToken cancellation)
    {
        if (!_hasBegun)
        {
            _hasBegun = true; // A failure is logged once, and must not hold up the sweeps.
            AtStart?.Invoke();
        }

        return Task.FromResult(new ReconcileResult(Sweep(cancellation)));
    }

    /// <returns>The pause until the next round; null if no deleted volume is left.</returns>
    public TimeSpan? Sweep(CancellationToken stopping)
    {
        List<DeletedVolume> all = deleted.List();
        _sizes = _sizes.IntersectBy(all.Select(static volume => volume.Path), static size => size.Key).ToDictionary();
        long now = time.GetUtcNow().ToUnixTimeSeconds();
        _expiredAt = all.Where(volume => volume.Until <= now)
            .ToDictionary(static volume => volume.Path, volume => _expiredAt.GetValueOrDefault(volume.Path, time.GetTimestamp()));
        foreach (DeletedVolume volume in SpareBytes() < 0 ? [.. all.OrderBy(volume => AreTiny([volume]))] : all)
        {
            stopping.ThrowIfCancellationRequested();
            bool isPaused = _failedAt.TryGetValue(volume.Number, out long failed) && time.GetElapsedTime(failed) < RetryAfter;
            if (!isPaused && WhyErased(volume) is { } reason)
            {
                Erase(volume, reason);
            }
        }

        if (deleted.List().Count == 0)
        {
            deleted.Tidy();
            _failedAt.Clear();
            return null;
        }

        long seconds = SpareBytes() / FastDiskBytesPerSecond;
        return TimeSpan.FromSeconds(Math.Clamp(seconds, PauseMin.TotalSeconds, PauseMax.TotalSeconds));
    }

    public void Dispose() => _queue.Dispose();

    /// <summary>A file system without a fixed number of inodes, such as btrfs, reports none.</summary>
    private static long SpareInodesOf(FileSystemUsage disk) => disk.Inodes == 0 ? long.MaxValue : disk.InodesFree - (disk.Inodes / 8);

    private static long TinyOf(FileSystemUsage? disk) => (disk?.CapacityBytes ?? 0) / 1000;

    private static long Measure(DeletedVolume volume)
    {
        using OpenFolder folder = OpenFolder.Open(volume.Path);
        return folder.BytesUsed();
    }

    private string? WhyErased(DeletedVolume volume)
    {
        if (DeletedVolumes.IsBeingErased(volume))
        {
            return "its erasure was interrupted";
        }

        if (_expiredAt.TryGetValue(volume.Path, out long since) && time.GetElapsedTime(since) >= Grace)
        {
            return "its time is over";
        }

        if (SpareBytes() >= 0)
        {
            return null;
        }

        Settle?.Invoke();
        return SpareBytes() < 0 ? "the disk is short of room" : null;
    }

    private void Erase(DeletedVolume volume, string reason)
    {
        try
        {
            deleted.Erase(volume);
            _failedAt.Remove(volume.Number);
            Log.VolumeErased(log, volume.Volume, reason);
            if (!DeletedVolumes.IsBeingErased(volume) && !_expiredAt.ContainsKey(volume.Path))
            {
                OnErasedEarly?.Invoke(volume.Volume);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            _failedAt[volume.Number] = time.GetTimestamp();
            Log.TaskFailed(log, $"erasing {volume.Path}", e.Message);
        }
    }

    /// <summary>
    /// The free bytes beyond the reserve; negative if the disk is short of bytes or inodes. The reserve is above the kubelet's thresholds
    /// for disk pressure and for a volume beyond its claim, so deleted files go before any pod.
    /// </summary>
    private long SpareBytes()
    {
        if (fileSystem(deleted.Folder) is not { CapacityBytes: > 0 } disk)
        {
            return 0;
        }

        // The temporary files of a restore must not cost the folders that it is about to take.
        if (deleted.IsRoomBorrowed)
        {
            return disk.AvailableBytes - LastReserve;
        }

        if (SpareInodesOf(disk) < 0)
        {
            return -1;
        }

        long reserve = ReserveOf(disk.CapacityBytes);
        bool isErasingUseless = disk.AvailableBytes < reserve && AreTiny(deleted.List());
        reserve = isErasingUseless ? ReserveMin : reserve;
        if (disk.AvailableBytes < reserve && deleted.IsCopyRunning)
        {
            // Capped, so that the rounds stay close together, and one comes soon after the copy.
            return Math.Min(0, disk.AvailableBytes - Math.Min(reserve, (long)(disk.CapacityBytes * ShareBesideCopy)));
        }

        return disk.AvailableBytes - reserve;
    }

    /// <summary>True if the volumes together take at most a thousandth of the disk.</summary>
    private bool AreTiny(List<DeletedVolume> volumes)
    {
        try
        {
            long bytes = TinyOf(fileSystem(deleted.Folder));
            return volumes.All(volume => (bytes -= SizeOf(volume)) >= 0);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false; // A folder that cannot be measured may be large.
        }
    }

    private long SizeOf(DeletedVolume volume)
    {
        if (!_sizes.TryGetValue(volume.Path, out long bytes))
        {
            _sizes[volume.Path] = bytes = Measure(volume);
        }

        return bytes;
    }
}

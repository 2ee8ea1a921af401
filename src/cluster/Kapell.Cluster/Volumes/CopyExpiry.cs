using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Volumes;

/// <summary>Expires the copies between backups: hourly by their age, and early while they take too much room.</summary>
/// <param name="disk">Measures the backups' disk.</param>
/// <param name="say">Is told when copies begin to expire early.</param>
internal sealed class CopyExpiry(ClusterLayout layout, Func<DiskSpace> disk, Action<string> say, TimeProvider time)
{
    private static readonly TimeSpan MakeRoomEvery = TimeSpan.FromMinutes(5);
    private long _last = time.GetTimestamp();
    private string? _said;

    private bool IsAboveSize => VolumeRepository.Bytes(layout) > BackupSettings.Of(layout).BytesMax;

    /// <summary>A fifth comes before the 15% below which a node takes no new pods.</summary>
    private bool IsDiskShort => disk() is var room && room.FreeBytes < room.TotalBytes / 5;

    public void RunIfDue(CancellationToken stopping)
    {
        TimeSpan since = time.GetElapsedTime(_last);
        if (since < MakeRoomEvery || (since < SnapshotTags.Span && !IsDiskShort && !IsAboveSize))
        {
            return;
        }

        _last = time.GetTimestamp();
        VolumeRepository.Expire(layout, time, stopping);
        foreach (DateTimeOffset oldest in VolumeRepository.ShorterRetentions(BackupSettings.Of(layout).Keep, time.GetUtcNow()))
        {
            if (WhyEarly(stopping) is not { } why)
            {
                return;
            }

            if (why != _said)
            {
                _said = why;
                say($"copies of claims expire early, because {why}");
            }

            VolumeRepository.Expire(layout, time, stopping, oldest);
        }
    }

    private string? WhyEarly(CancellationToken stopping)
    {
        if (IsAboveSize)
        {
            return "they take more than --backup-size";
        }

        // Early expiry must gain a hundredth of the disk, because other files may be what fills it.
        bool wouldHelp = IsDiskShort && VolumeRepository.SpareBytes(layout, time, stopping) > disk().TotalBytes / 100;
        return wouldHelp ? $"less than a fifth of the disk of {layout.Backups} is free" : null;
    }
}

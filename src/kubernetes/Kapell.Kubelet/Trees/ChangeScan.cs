using System.Runtime.Versioning;
using Kapell.Kubelet.Files;

namespace Kapell.Kubelet.Trees;

/// <summary>
/// Tells by the inodes' change times what a walk need not read, and whether anything was written meanwhile. A write through a mapping
/// changes that time only if its page was clean, so the file system must be synced between a scan's creation and its walk.
/// </summary>
/// <param name="known">The versions whose data the receiver has.</param>
[SupportedOSPlatform("linux")]
internal sealed class ChangeScan(SpoolTable<FileStamp, bool> known)
{
    /// <summary>A younger file may change again within the resolution of its change time.</summary>
    private const long Settling = 2 * FileTime.NanosecondsPerSecond;
    private const long FutureMax = 60 * FileTime.NanosecondsPerSecond;
    private readonly long _settledBefore = TreeCalls.Now() - Settling;
    private long _began = TreeCalls.Now();
    private long _newest;

    public SpoolTable<FileStamp, bool> Known => known;

    /// <summary>True if all inodes so far are provably as they were when the scan began.</summary>
    public bool IsQuiet => _newest < _settledBefore;

    /// <summary>True if an inode has changed during the walk.</summary>
    public bool SawWrite => _newest > _began;

    /// <summary>Begins another walk, without another sync.</summary>
    public void Restart() => (_began, _newest) = (TreeCalls.Now(), 0);

    public void Note(FileStatus status)
    {
        if (!IsSettled(status))
        {
            _newest = Math.Max(_newest, status.Changed);
        }
    }

    /// <returns>Null for a file that has changed too recently.</returns>
    public FileStamp? StampOf(FileStatus status) =>
        IsSettled(status) ? new FileStamp(status.Identity.Inode, status.Changed, status.Length) : null;

    // A time in the future is from before the clock was set back.
    private bool IsSettled(FileStatus status) => status.Changed < _settledBefore || status.Changed > TreeCalls.Now() + FutureMax;
}

using System.Runtime.Versioning;
using Kapell.Kubelet.Files;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Trees;

/// <summary>Pauses the writers of some volumes while it runs an action, and cancels that action when the pause must end.</summary>
/// <exception cref="IOException">The writers cannot be paused, or not for long enough.</exception>
internal delegate void WriterPause(Action<CancellationToken> meanwhile);

/// <summary>
/// Reads volumes as a power cut would have left them. The unchanging files are sent while the pods run. Then the pods are paused for one
/// walk, which takes the tree into a <see cref="Spool"/>, and the other files into <see cref="FileClones"/> or a <see cref="BlockSpool"/>,
/// so that a slow receiver does not prolong the pause.
/// </summary>
/// <param name="folder">The folder that holds the volumes.</param>
internal sealed class MomentCopy(string folder, IReadOnlyList<string> volumes, TimeProvider time) : IDisposable
{
    private const int RoundsMax = 3, StagedFileMin = 1 << 20;

    /// <summary>The pause reads each staged file once more. For more bytes than these, that may take longer than slow clones.</summary>
    private const long FragmentedBytesMax = 2L << 30;

    /// <summary>After a longer round, another one takes what has changed meanwhile.</summary>
    private static readonly TimeSpan ShortRound = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan HeartbeatEvery = TimeSpan.FromSeconds(5), SyncMax = TimeSpan.FromMinutes(10);
    private readonly SpoolTable<FileStamp, bool> _known = new(folder);
    private long _heartbeatAt = time.GetTimestamp();
    private bool _hasLargeChanges;

    /// <summary>Null if no pod uses the volumes, or none can be paused.</summary>
    public WriterPause? Pause { get; init; }

    /// <summary>The explanation if files change during a copy without <see cref="Pause"/>.</summary>
    public string WhyUnpaused { get; init; } = "they were written during the copy, by no pod that this node could pause";

    /// <summary>The bytes that the disk can spare for the spool.</summary>
    public long Room { get; init; } = long.MaxValue;

    /// <summary>The bytes of files that were written while the pods were paused.</summary>
    public long WrittenInPause { get; private set; }

    /// <summary>Notes a version whose data the receiver has from an earlier copy.</summary>
    public void Skip(FileStamp stamp) => _known.Set(stamp, true);

    /// <summary>Reads the volumes. If their files are not of one moment, each gets an <see cref="Unfrozen"/>.</summary>
    [SupportedOSPlatform("linux")]
    public IEnumerable<TreeEntry> Read(CancellationToken stopping)
    {
        string why = WhyUnpaused;
        using Spool moment = new(folder) { Room = Room };
        using FileClones clones = new(folder);
        using BlockSpool blocks = new(folder, Room);
        for (int round = 1; Pause is not null; round++)
        {
            long began = time.GetTimestamp();
            ChangeScan scan = new(_known);
            Listing listing = new(moment);
            foreach (TreeEntry entry in Sync(stopping).Concat(SendAhead(scan, listing, stopping)))
            {
                yield return entry;
            }

            bool isTaken = scan.IsQuiet && listing.TryEnd();
            if (!isTaken && round < RoundsMax && time.GetElapsedTime(began) > ShortRound)
            {
                continue;
            }

            foreach (TreeEntry heartbeat in _hasLargeChanges ? Stage(scan, blocks, stopping) : [])
            {
                yield return heartbeat;
            }

            bool IsStaged(SafeFileHandle file) => blocks.HasStaged(FileCalls.StatusOf(file).Identity);
            if (!isTaken && TakePaused(Pause, scan, moment, entries => blocks.Take(clones.Take(entries, IsStaged))) is { } fault)
            {
                why = fault;
                break;
            }

            (moment.Position, WrittenInPause) = (0, blocks.Written);
            foreach (TreeEntry entry in clones.PutBack(blocks.PutBack(TreeArchive.Read(moment))).Concat(Verdict(scan, why)))
            {
                yield return entry;
            }

            yield break;
        }

        moment.SetLength(0);
        blocks.Clear();
        ChangeScan last = new(_known);
        foreach (TreeEntry entry in Sync(stopping).Concat(Walk(last)).Concat(Verdict(last, why)))
        {
            yield return entry;
        }
    }

    public void Dispose() => _known.Dispose();

    [SupportedOSPlatform("linux")]
    private IEnumerable<TreeEntry> Sync(CancellationToken stopping)
    {
        Task syncing = Task.Run(() =>
        {
            foreach (string volume in volumes)
            {
                // A volume that is no folder has no files to sync, and a failed write-back is for the volume's pods to report.
                using OpenFolder parent = OpenFolder.Open(folder);
                using SafeFileHandle own = FileCalls.OpenFolder(parent.Handle, FileCalls.Name(volume));
                _ = TreeCalls.SyncFileSystem(own.IsInvalid ? parent.Handle : own);
            }
        }, stopping);
        for (long began = time.GetTimestamp(); Task.WaitAny([syncing], (int)HeartbeatEvery.TotalMilliseconds, stopping) < 0;)
        {
            if (time.GetElapsedTime(began) > SyncMax)
            {
                throw new IOException($"its disk has not finished a sync in {SyncMax.TotalMinutes} minutes");
            }

            yield return new Heartbeat();
        }

        syncing.GetAwaiter().GetResult();
    }

    [SupportedOSPlatform("linux")]
    private IEnumerable<TreeEntry> Walk(ChangeScan scan)
    {
        foreach (TreeEntry entry in volumes.SelectMany(volume => TreeWalker.Read(folder, volume, scan).Prepend(new VolumePart(volume))))
        {
            yield return entry;
            if (IsHeartbeatDue())
            {
                yield return new Heartbeat();
            }
        }
    }

    private bool IsHeartbeatDue()
    {
        bool isDue = time.GetElapsedTime(_heartbeatAt) > HeartbeatEvery;
        _heartbeatAt = isDue ? time.GetTimestamp() : _heartbeatAt;
        return isDue;
    }

    [SupportedOSPlatform("linux")]
    private static FileIdentity? IdentityOfLarge(TreeEntry entry) =>
        entry is FileEntry { Source: { } source } && FileCalls.StatusOf(source) is { Length: >= StagedFileMin } status
            ? status.Identity : null;

    /// <summary>Stages the large files that the receiver lacks and that cannot be cloned quickly. It yields only heartbeats.</summary>
    [SupportedOSPlatform("linux")]
    private IEnumerable<TreeEntry> Stage(ChangeScan scan, BlockSpool blocks, CancellationToken stopping)
    {
        using FileClones trial = new(folder);
        long left = FragmentedBytesMax;
        bool IsBetterStaged(SafeFileHandle file)
        {
            long length = FileCalls.StatusOf(file).Length;
            bool isBetter = length <= left && FileClones.IsFragmented(file) && blocks.HasRoomToStage(length);
            left -= isBetter ? length : 0;
            return isBetter;
        }

        foreach (TreeEntry entry in trial.Take(Walk(scan), IsBetterStaged))
        {
            if (entry is Heartbeat)
            {
                yield return entry;
            }

            if (IdentityOfLarge(entry) is not { } file)
            {
                continue;
            }

            foreach (Extent extent in ((FileEntry)entry).Content)
            {
                stopping.ThrowIfCancellationRequested();
                if (!blocks.TryStage(file, extent))
                {
                    yield break;
                }

                if (IsHeartbeatDue())
                {
                    yield return new Heartbeat();
                }
            }
        }
    }

    /// <summary>Sends the unchanging files that the receiver lacks. If it lacks none and none changes, the listing is the copy.</summary>
    [SupportedOSPlatform("linux")]
    private IEnumerable<TreeEntry> SendAhead(ChangeScan scan, Listing listing, CancellationToken stopping)
    {
        _hasLargeChanges = false;
        foreach (TreeEntry entry in Walk(scan))
        {
            if (entry is FileEntry { IsKnown: false, Stamp: { } stamp } file)
            {
                listing.GiveUp();
                yield return new FileContent(stamp, KnownOnceRead(stamp, file.Content));
                continue;
            }

            if (entry is VolumePart or Heartbeat)
            {
                yield return entry;
            }

            _hasLargeChanges |= IdentityOfLarge(entry) is not null;
            if (!scan.IsQuiet)
            {
                listing.GiveUp();
            }

            listing.Add(entry, stopping);
        }
    }

    private IEnumerable<Extent> KnownOnceRead(FileStamp stamp, IEnumerable<Extent> content)
    {
        long end = 0;
        foreach (Extent extent in content)
        {
            end = extent.Offset + extent.Data.Length;
            yield return extent;
        }

        if (end == stamp.Length)
        {
            Skip(stamp);
        }
    }

    /// <returns>Why the spool has no moment; null if it has.</returns>
    [SupportedOSPlatform("linux")]
    private string? TakePaused(
        WriterPause pause, ChangeScan scan, Spool moment, Func<IEnumerable<TreeEntry>, IEnumerable<TreeEntry>> take)
    {
        try
        {
            moment.SetLength(0);
            pause(late =>
            {
                scan.Restart();
                TreeArchive.Write(moment, take(Walk(scan)), late);
            });
            return null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return e.Message;
        }
    }

    [SupportedOSPlatform("linux")]
    private IEnumerable<TreeEntry> Verdict(ChangeScan scan, string why)
    {
        foreach (string volume in scan.SawWrite ? volumes : [])
        {
            yield return new VolumePart(volume);
            yield return new Unfrozen(why);
        }
    }

    /// <summary>The tree of a walk in which nothing has changed so far.</summary>
    private sealed class Listing
    {
        private BinaryWriter? _writer;

        public Listing(Spool spool)
        {
            spool.SetLength(0);
            _writer = TreeArchive.Begin(spool);
        }

        public void GiveUp() => _writer = null;

        public void Add(TreeEntry entry, CancellationToken stopping) => Try(writer => TreeArchive.Write(writer, entry, stopping));

        public bool TryEnd() => Try(TreeArchive.End);

        private bool Try(Action<BinaryWriter> write)
        {
            try
            {
                if (_writer is not null)
                {
                    write(_writer);
                }
            }
            catch (IOException)
            {
                GiveUp(); // The pause then finds the same lack of room, and reports it.
            }

            return _writer is not null;
        }
    }
}

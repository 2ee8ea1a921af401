using System.Runtime.Versioning;
using System.Text;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Backups;

/// <summary>Unpacks the volumes of a backup. Each appears whole or not at all, and one that fails costs only itself.</summary>
/// <param name="folder">The folder that gets a folder for each wanted volume. The caller ensures that no other restore uses it.</param>
internal sealed class VolumeRestore(string folder, VolumeProgress progress, CancellationToken stopping = default)
{
    /// <summary>The name of the folder in which a volume is built, beside the volumes.</summary>
    public const string Staging = ".restoring";

    private const int BadSector = 5; // EIO
    private readonly HashSet<string> _unpacked = [];
    private bool _mayHideVolumes;

    public Func<string, bool> IsWanted { get; init; } = static _ => true;

    /// <summary>The moment up to which a snapshot from between the backups replaces the backup's copy; null takes none.</summary>
    public DateTimeOffset? At { get; init; }

    /// <summary>True warns of a later snapshot that is not taken, because there is no <see cref="At"/>.</summary>
    public bool NamesLater { get; init; }

    public IReadOnlyList<WriteLimit> Limits { get; init; } = [];

    /// <summary>False unpacks only the volumes of the backup's server.</summary>
    public bool WithOtherNodes { get; init; } = true;

    /// <summary>True builds each volume and deletes it again. Its data are authenticated but become holes, which need no space.</summary>
    public bool IsTrial { get; init; }

    /// <summary>Is called before a volume's folder is touched. A container would keep writing into the former one.</summary>
    public Action? StopPods { get; init; }

    /// <summary>Is called with a volume's name before its new folder appears, and with the new path of its former files, if any.</summary>
    public Action<string, string?>? OnReplacing { get; init; }

    /// <summary>The names of all volumes of which the backup holds files, wanted or not.</summary>
    public HashSet<string> Found { get; } = [];

    /// <summary>The volumes that are left out, because another node had them.</summary>
    public HashSet<string> Elsewhere { get; } = [];

    /// <summary>A line for each wanted volume that is not restored, and for damage that hides volumes.</summary>
    public List<string> Faults { get; } = [];

    /// <summary>The volumes that <see cref="Faults"/> names.</summary>
    public HashSet<string> Failed { get; } = [];

    /// <summary>True if this machine has caused one of the faults, as by a full disk. The backup may be whole.</summary>
    public bool HasLocalFault { get; private set; }

    /// <summary>The volumes that were missing, or whose node did not deliver, when the backup was saved.</summary>
    public HashSet<string> Unsaved { get; } = [];

    /// <summary>The volumes that had no files when the backup was saved.</summary>
    public HashSet<string> Empty { get; } = [];

    /// <summary>A line for each volume that is restored with a difference, or whose former files were moved away.</summary>
    public List<string> Warnings { get; } = [];

    /// <summary>True for the folders that restores keep beside the volumes, on a server or a kubelet.</summary>
    public static bool IsWorkFolder(string name) => name is Staging or DeletedVolumes.FolderName or VolumeFolder.DiskCheck
        || name.StartsWith(VolumeFolder.SetAsidePrefix, StringComparison.Ordinal)
        || name.StartsWith(".receiving-", StringComparison.Ordinal);

    /// <summary>True if the backup holds files of a volume, or has damage that may hide them.</summary>
    public bool MayHold(string volume) => _mayHideVolumes || Found.Contains(volume);

    /// <summary>True if the folder has files of a volume.</summary>
    public bool Has(string volume) => VolumeFolder.HasFiles(Path.Combine(folder, volume));

    /// <summary>Counts a volume as failed, after the caller has undone its restore.</summary>
    public void Withdraw(string volume, string reason)
    {
        Warnings.RemoveAll(line => line.Contains($"the volume {volume} ", StringComparison.Ordinal));
        Fail(volume, reason);
    }

    public void Report(TextWriter output)
    {
        Warnings.ForEach(output.WriteLine);
        Faults.ForEach(output.WriteLine);
    }

    /// <summary>Takes one volume from another backup; see <see cref="EarlierCopies"/>.</summary>
    /// <inheritdoc cref="ReadOne"/>
    public void ReadEarlier(string volume, BackupContents earlier, bool isOwn = false)
    {
        ReadOne(volume, earlier.File, earlier.Phrase, isOwn);
        Warnings.Add(VisibleText.Line($"warning: the volume {volume} is in {Path.GetFileName(earlier.File)}, of {Show(earlier.Time)}, "
            + "and in no later backup"));
    }

    /// <param name="isOwn">True if the volume belongs in this folder, even if another node had it at the time of the backup.</param>
    public void ReadOne(string volume, string backup, string phrase, bool isOwn)
    {
        VolumeRestore one = new(folder, progress, stopping)
        {
            IsWanted = name => name == volume,
            WithOtherNodes = WithOtherNodes || isOwn,
            At = At,
            NamesLater = NamesLater,
            Limits = Limits,
            StopPods = StopPods,
            OnReplacing = OnReplacing,
        };
        ClusterBackup.Extract(backup, phrase, null, one);
        Found.Add(volume);
        Failed.UnionWith(one.Failed);
        Faults.AddRange(one.Faults);
        Warnings.AddRange(one.Warnings);
    }

    public void Read(VolumeSections sections)
    {
        sections.ChecksTags = IsTrial;
        try
        {
            List<VolumeSection> table = sections.ReadTable().FindAll(static row => !DataPart.IsRow(row.Volume));

            // A volume's second row is the server's stale copy.
            Unsaved.UnionWith(table.DistinctBy(static r => r.Volume).Where(static r => r.Offset == 0).Select(static r => r.Volume));
            Empty.UnionWith(table.DistinctBy(static r => r.Volume)
                .Where(static r => r is { Offset: not 0, HasFiles: false, HasFailed: false }).Select(static r => r.Volume));
            foreach (VolumeSection row in table)
            {
                (Snapshot? later, Snapshot? passed) = At is { } until ? sections.FindLater(row, until) : default;
                if (row.HasFiles || later?.Tags.Contains(SnapshotTags.Empty) == false)
                {
                    Found.Add(row.Volume);
                }
                else if (later is not null)
                {
                    Empty.Add(row.Volume);
                }

                if (IsWanted(row.Volume) && (WithOtherNodes || row.Node is null))
                {
                    WarnOfNewer(sections, row, passed);
                }

                if (later is not null)
                {
                    Unsaved.Remove(row.Volume);
                    if (Unpack(row.Volume, row.Node is not null, sections.Read(later, scratch: folder)))
                    {
                        Warnings.Add(VisibleText.Line($"the volume {row.Volume} is as of {Show(later.Time)}"));
                    }
                }
                else if (row.Offset > 0)
                {
                    bool isUnpacked = Unpack(row.Volume, row.Node is not null, sections.Read(row, scratch: folder));
                    if (isUnpacked && At is { } moment && !Failed.Contains(row.Volume) && sections.EndOf(row) is { } end && end > moment)
                    {
                        Warnings.Add(VisibleText.Line($"warning: the backup read the volume {row.Volume} until {Show(end)}, so it may have "
                            + $"later writes than requested. A time before {Show(sections.SavedAt)} takes an earlier copy"));
                    }
                }
                else if (row.HasFailed && IsWanted(row.Volume))
                {
                    Fail(row.Volume, "it could not be saved");
                }
            }
        }
        catch (Exception e) when (TreeArchive.IsFault(e))
        {
            Faults.Add($"the table of volumes cannot be read: {e.Message}");
            _mayHideVolumes = true;
        }
    }

    /// <summary>Reads the rest of a backup in format 1. That is one compressed stream, so damage also costs the later volumes.</summary>
    public void Read(PaxReader tar)
    {
        try
        {
            tar.Next();
            while (tar.Current is { } root)
            {
                string[] path = Encoding.UTF8.GetString(Encoding.Latin1.GetBytes(root.Path)).Split('/');
                bool isVolume = path is ["volumes", _] or ["nodes", _, "volumes", _] && !IsWorkFolder(path[^1]);
                long first = tar.Count;
                if (isVolume)
                {
                    Unpack(path[^1], path[0] == "nodes", TarTree.Read(tar));
                }

                while (tar.Count == first || TarTree.IsBelow(tar.Current, root.Path))
                {
                    tar.Next();
                }

                if (isVolume && tar.Count > first + 1)
                {
                    Found.Add(path[^1]);
                }
            }
        }
        catch (Exception e) when (TreeArchive.IsFault(e))
        {
            Faults.Add($"no further volume can be read: {e.Message}");
            _mayHideVolumes = true;
        }
    }

    /// <param name="passed">See <see cref="VolumeSections.FindLater"/>.</param>
    private void WarnOfNewer(VolumeSections sections, VolumeSection row, Snapshot? passed)
    {
        if (passed is not null)
        {
            Warnings.Add(VisibleText.Line($"warning: the copy of the volume {row.Volume} of {Show(passed.Time)} is passed over, "
                + "because it is incomplete or not of one moment. So its pod's other claims may have newer files. "
                + $"kapell volumes restore gives them one moment, and takes that copy with --{ClusterBackup.AcceptDamageFlag}"));
        }

        if (At is null && NamesLater && sections.FindLater(row, Timeline.End).Whole is { } newer)
        {
            Warnings.Add(VisibleText.Line($"warning: the volume {row.Volume} has a newer copy, of {Show(newer.Time)}; --at takes it"));
        }
    }

    /// <returns>False if the volume is not wanted.</returns>
    private bool Unpack(string volume, bool isOfOtherNode, IEnumerable<TreeEntry> entries)
    {
        if (isOfOtherNode && !WithOtherNodes)
        {
            Elsewhere.Add(volume);
            return false;
        }

        // Format 1 may hold the server's stale copy after the volume of another node.
        if (!IsWanted(volume) || !_unpacked.Add(volume))
        {
            return false;
        }

        entries = progress.Follow($"{(IsTrial ? "verifying" : "restoring")} the volume {volume}", entries, stopping);
        try
        {
            if (Platform.IsLinux)
            {
                Build(volume, IsTrial ? entries.Select(WithoutData) : entries);
            }
            else
            {
                TreeArchive.Write(Stream.Null, entries, stopping); // Other systems can only verify, by reading.
            }
        }
        catch (Exception e) when (TreeArchive.IsFault(e))
        {
            HasLocalFault |= e is not (InvalidDataException or FormatException or EndOfStreamException or { HResult: BadSector });
            Fail(volume, e.Message);
        }

        return true;
    }

    [SupportedOSPlatform("linux")]
    private void Build(string volume, IEnumerable<TreeEntry> entries)
    {
        if (!TreeEntry.IsName(Encoding.UTF8.GetBytes(volume + "\0")))
        {
            throw new InvalidDataException("its name leads out of the folder of volumes");
        }

        // The mount would go along with the former files, into a folder that the user is told to delete.
        if (!IsTrial && MountTable.AtOrBelow(Path.Combine(folder, volume)) is [var mount, ..])
        {
            throw new IOException($"{mount} is a mount point; unmount it for the restore");
        }

        using TreeBuilder builder = new(Path.Combine(folder, Staging));
        builder.Build(Limits.Aggregate(entries, static (guarded, limit) => limit.Guard(guarded)));
        if (builder.Shortfall.Summary is { } reason)
        {
            Warnings.Add(VisibleText.Line($"warning: the volume {volume} differs from its original: {reason}"));
        }

        if (!IsTrial)
        {
            StopPods?.Invoke();
            string? former = MoveAway(volume);
            OnReplacing?.Invoke(volume, former);
            builder.Commit(Path.Combine(folder, volume));
        }
    }

    /// <summary>Keeps the files that a volume has already, because they may be newer than the backup.</summary>
    /// <returns>Their new path; null if there were none.</returns>
    private string? MoveAway(string volume)
    {
        DirectoryInfo present = new(Path.Combine(folder, volume));
        bool isEmptyFolder = present is { Exists: true, LinkTarget: null } && !present.EnumerateFileSystemInfos().Any();
        if (!Path.Exists(present.FullName) || isEmptyFolder)
        {
            return null;
        }

        string kept = VolumeFolder.SetAside(folder, volume);
        Warnings.Add(VisibleText.Line($"warning: the volume {volume} had files; they are in {kept} until you delete that folder"));
        return kept;
    }

    private static string Show(DateTimeOffset time) => $"{time.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z";

    private static TreeEntry WithoutData(TreeEntry entry) =>
        entry.WithContent(static content => content.Select(static part => new Extent(part.Offset + part.Data.Length, default)).TakeLast(1));

    private void Fail(string volume, string reason)
    {
        Failed.Add(volume);
        Faults.Add(VisibleText.Line($"the volume {volume} cannot be restored: {reason}"));
    }
}

using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;
using Kapell.Consul.Hosting;
using Kapell.Kubelet.Trees;
using Kapell.Storage;

namespace Kapell.Cluster.Backups;

/// <summary>
/// Adds <see cref="DataPart"/>s to a backup. Each is stored as a volume is, so the last backup with a part that later ones lack does not
/// expire. A part that fails costs only itself.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class PartBackup(
    IReadOnlyList<DataPart> parts, VolumeSections sections, ClusterLayout layout, VolumeProgress progress, TimeProvider time)
{
    private static readonly TimeSpan ExportMax = TimeSpan.FromMinutes(2);
    private readonly VolumeSection[] _rows = [.. parts.Select(static part => new VolumeSection(part.Row, null))];

    /// <summary>The place of the <see cref="Saving.Shared"/> parts. Null puts them into the backup itself.</summary>
    public VolumeRepository? Repository { get; init; }

    /// <summary>The backup's file name.</summary>
    public string Name { get; init; } = "";

    /// <summary>A line for each part that is missing, incomplete or not of one moment.</summary>
    public List<string> LeftOut { get; } = [];

    /// <summary>The parts of which the backup has nothing.</summary>
    public List<DataPart> Lacked { get; } = [];

    /// <summary>Writes the table, with the parts after the volumes.</summary>
    public void WriteTable(IEnumerable<VolumeSection> volumes) => sections.WriteTable([.. volumes, .. _rows]);

    /// <summary>Appends the parts. <see cref="WriteTable"/> must come before, and again after.</summary>
    public async Task WriteAsync(CancellationToken stopping)
    {
        for (int i = 0; i < parts.Count; i++)
        {
            DataPart part = parts[i];
            try
            {
                using ServerExport? export = part.Saving == Saving.ConsulExport ? await ExportAsync(part, stopping) : null;
                _rows[i] = Store(part, export?.Folder ?? part.PathIn(layout), stopping);
            }
            catch (Exception e) when (TreeArchive.IsFault(e))
            {
                LeftOut.Add(VisibleText.Line($"warning: the backup lacks {part.Content}: {e.Message}"));
                Lacked.Add(part);
            }
        }
    }

    private async Task<ServerExport> ExportAsync(DataPart part, CancellationToken stopping)
    {
        using CancellationTokenSource late = new(ExportMax, time);
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(late.Token, stopping);
        try
        {
            return await ServerExport.RequestAsync(part.PathIn(layout), ending.Token);
        }
        catch (OperationCanceledException) when (!stopping.IsCancellationRequested)
        {
            throw new IOException($"its server has not answered in {GoDuration.Format(ExportMax)}");
        }
    }

    private VolumeSection Store(DataPart part, string folder, CancellationToken stopping)
    {
        folder = Path.TrimEndingDirectorySeparator(Directory.ResolveLinkTarget(folder, returnFinalTarget: true)?.FullName ?? folder);
        using SnapshotWriter? copy = part.Saving == Saving.Shared ? Repository?.BeginCopy([part.Row]) : null;
        string name = Path.GetFileName(folder);
        using MomentCopy files = new(DurableFile.ParentOf(folder), [name], time) { WhyUnpaused = "they were written during the copy" };
        foreach (FileStamp stamp in copy?.Known ?? [])
        {
            files.Skip(stamp);
        }

        VolumeTally tally = new();
        IEnumerable<TreeEntry> entries = progress.Follow("saving " + part.Content, files.Read(stopping), stopping);
        entries = VolumeTally.Count(entries, new Dictionary<string, VolumeTally> { [name] = tally });
        long offset;
        if (copy is null)
        {
            offset = sections.Append(VolumeBackup.Plain(entries, isOneVolume: true), stopping);
        }
        else
        {
            BlobId tree = copy.Write(entries)[name];
            BlobId snapshot = Repository!.AddSnapshot(tree, part.Row, node: "", tags: [], Name);
            offset = sections.Append(
                new SnapshotLink(Repository.Folder, snapshot, tree, tally.Shortfall.Summary ?? "", tally.WhyUnfrozen ?? ""));
        }

        string? flaw = tally.Shortfall.Summary ?? tally.WhyUnfrozen;
        if (flaw is not null)
        {
            LeftOut.Add(VisibleText.Line($"warning: the backup may lack files of {part.Content}: {flaw}"));
        }

        return new VolumeSection(part.Row, null) { Offset = offset, HasFiles = tally.HasFiles, HasFailed = flaw is not null };
    }
}

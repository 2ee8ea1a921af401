using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;
using Kapell.Storage;

namespace Kapell.Cluster.Backups;

/// <summary>Unpacks a backup's <see cref="DataPart"/>s. Each appears whole or not at all, and one that fails costs only itself.</summary>
/// <param name="say">Is told what is restored, left out or set aside, and of each fault.</param>
internal sealed class PartRestore(ClusterLayout layout, string backup, string phrase, TimeProvider time, Action<string> say)
{
    private const UnixFileMode OwnerOnly = DurableFile.Private | UnixFileMode.UserExecute;

    // Consul reads its settings in the order of the names, so these files override the others.
    private const string DetachedFile = "zz-copy.hcl", ClosedFile = "zz-lost-settings.hcl";

    /// <summary>True if the backup is of the cluster that has run in this folder, which keeps its settings.</summary>
    public bool IsInPlace { get; init; }

    /// <summary>True keeps each part that the folder has, because it is newer than the backup.</summary>
    public bool KeepsPresent { get; init; }

    /// <summary>True if the folder becomes a second cluster beside the backup's.</summary>
    public bool IsCopy { get; init; }

    /// <summary>Finds a part in another backup of the same folder; null reads only this one.</summary>
    public EarlierCopies? Earlier { get; init; }

    /// <summary>True if a part is damaged in the backup, or cannot be written.</summary>
    public bool HasFault { get; private set; }

    /// <summary>The parts that the backup should hold.</summary>
    public IReadOnlyList<DataPart> Parts => field ??= ClusterBackup.ReadHead(backup, phrase).Facts.Parts;

    /// <summary>Reads the parts, which finds any damage, and changes nothing.</summary>
    /// <param name="scratch">See <see cref="Spool"/>.</param>
    public void Verify(string scratch, CancellationToken stopping)
    {
        foreach (DataPart part in Parts)
        {
            Read(part, scratch, entries => TreeArchive.Write(Stream.Null, entries, stopping));
        }
    }

    /// <summary>Fills the folder of a stopped server, and sets aside what it had. After an interruption, it can be repeated.</summary>
    [SupportedOSPlatform("linux")]
    public void Restore()
    {
        if (IsCopy)
        {
            SetAside(DataPart.Consul); // The folder may once have been a server of the original.
        }

        foreach (DataPart part in Parts)
        {
            bool mayStay = KeepsPresent || (IsInPlace && part.Saving == Saving.Settings);
            if (mayStay && part.HasContentIn(layout))
            {
                say($"the folder keeps {part.Content} in {part.PathIn(layout)}");
                continue;
            }

            bool isWhole = Unpack(part, vacate: SetAside);
            if (!isWhole && part == DataPart.ConsulSettings)
            {
                string file = AddConsulSettings(ClosedFile, "acl { enabled = true, default_policy = \"deny\" }");
                say($"warning: the lost settings may have turned on Consul's ACLs, so {file} does; replace it with your own");
            }
        }

        if (IsCopy && (DataPart.ConsulSettings.HasContentIn(layout) || DataPart.Consul.HasContentIn(layout)))
        {
            AddConsulSettings(DetachedFile, "detached = true\nbind_addr = \"127.0.0.1\"\nadvertise_addr = \"127.0.0.1\"");
        }
    }

    /// <summary>Reads one part, and changes nothing.</summary>
    public bool IsIntact(DataPart part) =>
        Read(part, layout.DataDir, static entries => TreeArchive.Write(Stream.Null, entries, CancellationToken.None));

    /// <summary>Restores one part, whose component is stopped.</summary>
    [SupportedOSPlatform("linux")]
    public void Restore(DataPart part) => Unpack(part, vacate: SetAside);

    /// <summary>Replaces the parts that a reset takes back, in a stopped cluster whose user has agreed to lose their content.</summary>
    [SupportedOSPlatform("linux")]
    public void Reset()
    {
        foreach (DataPart part in Parts.Where(static part => part.IsReset))
        {
            Unpack(part, vacate: replaced => FolderTree.Delete(replaced.PathIn(layout)));
        }
    }

    /// <param name="vacate">Frees the part's place, once its successor is built.</param>
    /// <returns>True if the folder now has all that the original had.</returns>
    [SupportedOSPlatform("linux")]
    private bool Unpack(DataPart part, Action<DataPart> vacate)
    {
        string parent = DurableFile.ParentOf(part.PathIn(layout));
        return Read(part, scratch: layout.DataDir, entries =>
        {
            Directory.CreateDirectory(parent);
            using TreeBuilder builder = new(Path.Combine(parent, DataPart.Staging));
            builder.Build(new VolumeProgress(time, say).Follow("restoring " + part.Content, entries, CancellationToken.None));
            vacate(part);
            builder.Commit(part.PathIn(layout));
            say(VisibleText.Line(builder.Shortfall.Summary is { } reason
                ? $"warning: restored {part.Content} with a difference: {reason}" : $"restored {part.Content}"));
        });
    }

    /// <returns>True if the part was saved whole, and is used.</returns>
    private bool Read(DataPart part, string scratch, Action<IEnumerable<TreeEntry>> use)
    {
        try
        {
            BackupContents? other = Earlier?.Find(part.Row);
            if (other is not null)
            {
                say($"warning: the newest copy of {part.Content} is in {Path.GetFileName(other.File)}");
            }

            using FileStream source = File.OpenRead(other?.File ?? backup);
            using VolumeSections sections = ClusterBackup.SectionsOf(source, other?.Phrase ?? phrase);
            if (sections.ReadTable().Find(row => row.Volume == part.Row) is not { Offset: > 0 } saved)
            {
                say($"left out: {part.Content}, which could not be saved");
                return false;
            }

            // A backup without volumes may have been copied alone.
            if (sections.LinkOf(saved) is { } link && !Directory.Exists(link.PathBeside(sections.Folder)))
            {
                say(VisibleText.Line($"left out: {part.Content}; the server's folder {link.Repository} is not beside the backup"));
                return false;
            }

            use(sections.Read(saved, scratch));
            return !saved.HasFailed;
        }
        catch (Exception e) when (TreeArchive.IsFault(e))
        {
            say(VisibleText.Line($"{part.Content} cannot be restored: {e.Message}"));
            HasFault = true;
            return false;
        }
    }

    private void SetAside(DataPart part)
    {
        string path = part.PathIn(layout);
        if (VolumeFolder.HasFiles(path) || new DirectoryInfo(path).LinkTarget is not null)
        {
            string aside = $"{path}.replaced-{time.GetUtcNow().ToUnixTimeMilliseconds()}";
            DurableFile.Rename(path, aside);
            say($"warning: {path} had files; they are in {aside} until you delete that folder");
        }
    }

    /// <returns>The file's path.</returns>
    [SupportedOSPlatform("linux")]
    private string AddConsulSettings(string name, string settings)
    {
        string folder = DataPart.ConsulSettings.PathIn(layout), file = Path.Combine(folder, name);
        Directory.CreateDirectory(folder, OwnerOnly);
        DurableFile.SyncName(folder);
        DurableFile.WriteText(file, settings + "\n");
        return file;
    }
}

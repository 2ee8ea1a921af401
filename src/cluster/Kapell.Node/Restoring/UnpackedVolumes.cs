using Kapell.Base;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Kubelet.LocalPath;
using Kapell.Storage;

namespace Kapell.Node.Restoring;

/// <summary>
/// The volumes that whole restores have unpacked since the cluster last ran. Their files are a backup's, so a further restore must not
/// take them for the application's latest. A line has a volume, a slash, and the name of the folder with its former files, if any.
/// </summary>
internal sealed class UnpackedVolumes(ClusterLayout layout)
{
    /// <summary>Each volume, with the folder of the application's latest files; null if those are nowhere on this disk.</summary>
    public Dictionary<string, string?> All => Read().ToDictionary(static line => line.Volume, static line => line.Former);

    /// <summary>Notes a volume, unless an earlier restore has. Only the first one has set the application's files aside.</summary>
    public void Add(string volume, string? former) =>
        Write(Read().Append((Volume: volume, Former: former)).DistinctBy(static line => line.Volume));

    /// <summary>Deletes what the running restore has unpacked, and puts files back that were set aside or kept at a deletion.</summary>
    public void Undo(string volume, string former)
    {
        bool isLatest = All.GetValueOrDefault(volume) == former || !IsSetAside(Path.GetFileName(former));
        string folder = Path.Combine(layout.Volumes, volume), staging = Path.Combine(layout.Volumes, VolumeRestore.Staging);
        DurableFile.Rename(folder, staging); // A crash must leave no part of the tree in the volume's place.
        DurableFile.Rename(former, folder);
        Write(Read().Where(line => !isLatest || line.Volume != volume));
        FolderTree.Delete(staging);
    }

    /// <summary>Puts the application's files back in place of the unpacked ones, which are set aside.</summary>
    public void TakeFormerFilesBack(Action<string> say)
    {
        foreach ((string volume, string? former) in Read().Where(static line => line.Former is not null))
        {
            string folder = Path.Combine(layout.Volumes, volume);
            string unpacked = Path.Exists(folder) ? $"; that restore's are in {VolumeFolder.SetAside(layout.Volumes, volume)}" : "";
            DurableFile.Rename(former!, folder);
            Write(Read().Where(line => line.Volume != volume));
            say(VisibleText.Line($"the volume {volume} has the files again that an earlier restore had moved away{unpacked}"));
        }
    }

    private static bool IsSetAside(string name) => name.StartsWith(VolumeFolder.SetAsidePrefix, StringComparison.Ordinal);

    private (string Volume, string? Former)[] Read()
    {
        string? FolderOf(string name) => IsSetAside(name)
            && Path.Combine(layout.Volumes, name) is var path && Directory.Exists(path) ? path : null;
        return [.. OptionalFile.ReadLines(layout.UnpackedVolumesFile).Select(static line => line.Split('/'))
            .Where(static parts => parts.Length == 2).Select(parts => (parts[0], FolderOf(parts[1])))];
    }

    private void Write(IEnumerable<(string Volume, string? Former)> lines) => DurableFile.WriteText(
        layout.UnpackedVolumesFile, string.Join('\n', lines.Select(static line => $"{line.Volume}/{Path.GetFileName(line.Former)}")));
}

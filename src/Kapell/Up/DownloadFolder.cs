using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>The folder of a repository that a restore downloads, and deletes at its end. It may be a link to another disk.</summary>
internal sealed class DownloadFolder : IDisposable
{
    public const string Flag = "download-dir";

    private readonly string _path;
    private readonly string? _target;

    /// <param name="path">The place beside the backup, where readers expect the repository.</param>
    /// <param name="elsewhere">A folder of the user's, in which a new one takes the files; null for none.</param>
    public DownloadFolder(string path, string? elsewhere)
    {
        _path = path;
        FolderTree.Delete(path); // of an interrupted restore
        if (elsewhere is not null)
        {
            _target = Path.Combine(Path.GetFullPath(elsewhere), "kapell-download-" + Path.GetFileName(path));
            FolderTree.Delete(_target);
            Directory.CreateSymbolicLink(path, Directory.CreateDirectory(_target).FullName);
        }
    }

    public void Dispose()
    {
        FolderTree.Delete(_path);
        if (_target is not null)
        {
            FolderTree.Delete(_target);
        }
    }
}

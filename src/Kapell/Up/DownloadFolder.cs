using System.Security.Cryptography;
using System.Text;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>The folder into which a restore downloads, and which it deletes at its end. It may be a link to another disk.</summary>
internal sealed class DownloadFolder : IDisposable
{
    public const string Flag = "download-dir";

    private const string Prefix = "kapell-download-";

    private readonly string _path;

    /// <param name="path">The place of the folder, or of the link to it.</param>
    /// <param name="elsewhere">A folder of the user's, in which a new one takes the files; null for none.</param>
    public DownloadFolder(string path, string? elsewhere)
    {
        _path = path;
        Delete(); // of an interrupted restore
        if (elsewhere is not null)
        {
            // Only one restore at a time has this path on this machine. A killed one's link is deleted with its scratch folder.
            string owner = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes($"{Environment.MachineName} {path}")));
            string target = Path.Combine(Path.GetFullPath(elsewhere), Prefix + owner[..16]);
            FolderTree.Delete(target);
            Directory.CreateSymbolicLink(path, Directory.CreateDirectory(target).FullName);
        }
    }

    public void Dispose() => Delete();

    /// <summary>The link proves that the folder elsewhere is this restore's, so it goes last.</summary>
    private void Delete()
    {
        if (new FileInfo(_path).LinkTarget is { } target && Path.GetFileName(target).StartsWith(Prefix, StringComparison.Ordinal))
        {
            FolderTree.Delete(target);
        }

        FolderTree.Delete(_path);
    }
}

using System.Formats.Tar;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text;
using System.Text.Unicode;
using Kapell.Kubelet.Files;
using Kapell.Storage;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.LocalPath;

/// <summary>
/// Archives and extracts the local-path volumes of a backup, with owners, modes and symbolic links. Pods change the files while they are
/// read, so links are not followed and each size is read only once. Sockets, pipes and devices are skipped.
/// </summary>
/// <param name="root">The folder of all volumes.</param>
[SupportedOSPlatform("linux")]
internal sealed class VolumeArchive(string root)
{
    /// <summary>With the number of paths that are left out: the name of the last entry that a kubelet sends.</summary>
    public const string EndPrefix = "left-out/";

    private const string Prefix = "volumes/";
    private const int DepthMax = 256; // each level holds a file descriptor
    private const int TypeBits = 0xF000, Folder = 0x4000, Regular = 0x8000, Link = 0xA000; // S_IFMT and its values
    private readonly List<(string Path, TarEntry Entry)> _links = [];

    /// <summary>True if an entry from another machine is a file, folder or link within the given volume.</summary>
    public static bool IsOf(TarEntry entry, string volume) => PlaceOf(entry).Volume == volume && !entry.Name.Split('/').Contains("..")
        && entry.EntryType is TarEntryType.RegularFile or TarEntryType.Directory or TarEntryType.SymbolicLink;

    /// <param name="only">The name of one volume; null for all.</param>
    /// <returns>The paths whose files are left out: too deep, not named in UTF-8, or a volume that is a link.</returns>
    public IReadOnlyList<string> Write(TarWriter tar, string? only = null)
    {
        List<string> leftOut = [];
        using SafeFileHandle top = FileCalls.OpenFolder(root);
        if (!top.IsInvalid)
        {
            WriteFolder(tar, top, Prefix, 1, leftOut, only);
        }

        return leftOut;
    }

    /// <summary>Splits an entry's path into the volume's name and the path within it. Both are empty for other entries.</summary>
    public static (string Volume, string Within) PlaceOf(TarEntry entry) =>
        entry.Name.Split('/', 3) is ["volumes", var volume, .. var rest] ? (volume, rest.FirstOrDefault("")) : ("", "");

    /// <summary>Extracts one entry, unless its path is outside the volumes. Call <see cref="Complete"/> after the last entry.</summary>
    public async Task ExtractAsync(TarEntry entry)
    {
        string path = entry.Name.StartsWith(Prefix, StringComparison.Ordinal) ? Path.GetFullPath(entry.Name[Prefix.Length..], root) : "";
        if (!path.StartsWith(root + Path.DirectorySeparatorChar, StringComparison.Ordinal))
        {
            return;
        }

        path = Path.TrimEndingDirectorySeparator(path);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!); // a path below the root has a parent
        switch (entry.EntryType)
        {
            case TarEntryType.SymbolicLink:
                _links.Add((path, entry));
                return;
            case TarEntryType.Directory:
                Directory.CreateDirectory(path);
                break;
            default:
                await entry.ExtractToFileAsync(path, overwrite: true);
                break;
        }

        SetOwner(path, entry);
        File.SetUnixFileMode(path, entry.Mode); // after the owner, whose change clears the setuid and setgid bits
    }

    /// <summary>Creates the symbolic links. Creating them last ensures that no file is extracted through a link.</summary>
    public void Complete()
    {
        foreach ((string path, TarEntry entry) in _links)
        {
            if (new FileInfo(path).LinkTarget != entry.LinkName) // an interrupted restore may have created it
            {
                File.CreateSymbolicLink(path, entry.LinkName);
            }

            SetOwner(path, entry);
        }
    }

    private static void SetOwner(string path, TarEntry entry)
    {
        using SafeFileHandle parent = FileCalls.OpenFolder(Path.GetDirectoryName(path)!); // a path below the root has a parent
        using SafeFileHandle file = FileCalls.OpenName(parent, FileCalls.Name(Path.GetFileName(path)));
        FileCalls.ChangeOwner(file, entry.Uid, entry.Gid);
    }

    private static void WriteFolder(TarWriter tar, SafeFileHandle folder, string prefix, int depth, List<string> leftOut, string? only)
    {
        IEnumerable<byte[]> names = only is null ? FileCalls.List(folder) : [FileCalls.Name(only)];
        foreach (byte[] name in names)
        {
            string path = prefix + Encoding.UTF8.GetString(name.AsSpan(..^1));
            if (depth > DepthMax || !Utf8.IsValid(name))
            {
                leftOut.Add(path);
                continue;
            }

            using SafeFileHandle found = FileCalls.OpenName(folder, name);
            if (found.IsInvalid && Marshal.GetLastPInvokeError() == FileCalls.NotThere)
            {
                continue; // deleted since the folder was read
            }

            (int mode, _, int group) = found.IsInvalid ? throw FileCalls.Error(path) : FileCalls.Look(found);
            PaxTarEntry Entry(TarEntryType type) =>
                new(type, path) { Mode = (UnixFileMode)(mode & ~TypeBits), Uid = FileCalls.UserOf(found), Gid = group };
            if ((mode & TypeBits) == Link && FileCalls.ReadLink(folder, name) is { } target)
            {
                leftOut.AddRange(depth == 1 ? [path] : []); // the link is archived, but the volume's files are elsewhere
                PaxTarEntry link = Entry(TarEntryType.SymbolicLink);
                link.LinkName = target;
                tar.WriteEntry(link);
            }
            else if ((mode & TypeBits) is Folder or Regular)
            {
                using SafeFileHandle open = FileCalls.OpenAgain(found);
                bool isFolder = open.IsInvalid ? throw FileCalls.Error(path) : (mode & TypeBits) == Folder;
                PaxTarEntry entry = Entry(isFolder ? TarEntryType.Directory : TarEntryType.RegularFile);
                entry.ModificationTime = File.GetLastWriteTimeUtc(open);
                if (isFolder)
                {
                    tar.WriteEntry(entry);
                    WriteFolder(tar, open, path + "/", depth + 1, leftOut, only: null);
                }
                else
                {
                    entry.DataStream = new FixedLengthStream(open, RandomAccess.GetLength(open));
                    tar.WriteEntry(entry);
                }
            }
        }
    }
}

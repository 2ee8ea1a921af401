using System.Formats.Tar;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text;
using System.Text.Unicode;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Trees;
using Kapell.Storage;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.LocalPath;

/// <summary>
/// A local-path volume as tar, for a server or kubelet of a release without <see cref="TreeArchive"/>. Pods change the files while they are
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

    /// <summary>Reads the archive of one volume from another machine.</summary>
    /// <param name="isFromKubelet">True if the archive must end with <see cref="EndPrefix"/>.</param>
    public static IEnumerable<TreeEntry> Read(Stream source, string volume, bool isFromKubelet)
    {
        PaxReader tar = new(source);
        if (tar.Next()?.Path != Prefix + volume)
        {
            throw new InvalidDataException("the archive does not begin with the volume");
        }

        foreach (TreeEntry entry in TarTree.Read(tar))
        {
            yield return entry;
        }

        string? end = tar.Current?.Path;
        if (isFromKubelet ? end?.StartsWith(EndPrefix, StringComparison.Ordinal) != true : end is not null)
        {
            throw new InvalidDataException("the archive is incomplete, or has entries outside the volume");
        }

        if (isFromKubelet && end != EndPrefix + "0")
        {
            yield return new Omission("its volume is a link, or has paths that are too deep or not named in UTF-8; upgrade its node");
        }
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

            if (found.IsInvalid)
            {
                throw FileCalls.Error(path);
            }

            (int mode, int group) = FileCalls.Look(found);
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

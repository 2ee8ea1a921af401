using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Kubelet.Files;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Trees;

/// <summary>
/// Reads a tree that pods change meanwhile. It follows no link, enters no mount, and opens only regular files and folders. An entry that
/// vanishes is skipped, and one that cannot be read becomes an <see cref="Omission"/>.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class TreeWalker
{
    private const int LinkedFilesMax = 1 << 20; // 50 MB
    private readonly FolderCursor _cursor;
    private readonly ChangeScan? _scan;
    private readonly Dictionary<FileIdentity, (int Number, int NamesLeft)> _linked = [];
    private readonly byte[] _buffer = new byte[Extent.BytesMax]; // also the kernel's limit for an attribute, and for their list
    private FileStatus _root;
    private int _lastNumber;
    private SafeFileHandle? _content; // the current entry's open file
    private string? _fault; // what the current entry lacks

    private TreeWalker(FolderCursor cursor, ChangeScan? scan) => (_cursor, _scan) = (cursor, scan);

    /// <param name="folder">The folder that holds the tree: a path that no pod can change.</param>
    /// <param name="scan">Is told of each inode, and spares the reading of the files that it knows.</param>
    /// <exception cref="IOException">The tree is missing or nested too deeply, or the disk fails to list a folder.</exception>
    public static IEnumerable<TreeEntry> Read(string folder, string tree, ChangeScan? scan = null)
    {
        using OpenFolder parent = OpenFolder.Open(folder);
        using FolderCursor cursor = new(parent.Handle);
        TreeWalker walker = new(cursor, scan);
        byte[]? name = FileCalls.Name(tree);
        while (true)
        {
            foreach (TreeEntry entry in name is null ? walker.Leave() : walker.Visit(name))
            {
                yield return entry;
            }

            if (cursor.Depth == 0)
            {
                yield break;
            }

            name = cursor.Next();
        }
    }

    private IEnumerable<TreeEntry> Visit(byte[] name)
    {
        _fault = null;
        using SafeFileHandle found = FileCalls.OpenName(_cursor.Current, name);
        if (found.IsInvalid && Marshal.GetLastPInvokeError() == FileCalls.NotThere && _cursor.Depth > 0)
        {
            yield break;
        }

        TreeEntry? entry = null;
        try
        {
            entry = Describe(Opened(found), name);
        }
        catch (IOException e) when (_cursor.Depth > 0)
        {
            _fault = e.Message;
        }

        using (_content)
        {
            if (entry is not null)
            {
                yield return entry;
            }

            if (_content is not null)
            {
                _scan?.Note(FileCalls.StatusOf(_content)); // It may have changed while it was read.
            }
        }

        _content = null;
        if (_fault is not null)
        {
            yield return new Omission($"{_cursor.Describe(name)}: {_fault}");
        }
    }

    private IEnumerable<TreeEntry> Leave()
    {
        _fault = null;
        _scan?.Note(FileCalls.StatusOf(_cursor.Current)); // Its names may have changed since it was entered.
        yield return new FolderEnd(_cursor.Metadata, _cursor.IsLost ? [] : AttributesOf(_cursor.Current));
        if (_fault is not null)
        {
            yield return new Omission($"{_cursor.Describe([0])}: {_fault}");
        }

        _cursor.Leave();
    }

    private TreeEntry Describe(SafeFileHandle found, byte[] name)
    {
        FileStatus status = FileCalls.StatusOf(found);
        FileType type = status.Metadata.Type;
        _root = _cursor.Depth == 0 ? status : _root;
        bool isOtherDevice = type == FileType.Folder && status.Identity.Device != _root.Identity.Device;
        if (status.Mount == 0 ? isOtherDevice : status.Mount != _root.Mount)
        {
            throw new IOException("another file system is mounted there");
        }

        _scan?.Note(status);
        if (type == FileType.Folder)
        {
            _cursor.Enter(Opened(FileCalls.OpenFolder(found, FileCalls.Name("."))), name, status);
            return new FolderStart(name);
        }

        FileIdentity inode = status.Identity.Birth != 0 ? status.Identity
            : status.Identity with { Birth = status.Metadata.Modified.GetHashCode() };
        if (status.Links > 1 && _linked.Remove(inode, out (int Number, int NamesLeft) first))
        {
            if (first.NamesLeft > 1)
            {
                _linked[inode] = (first.Number, first.NamesLeft - 1);
            }

            return new HardLink(name, first.Number);
        }

        FileEntry file = new(name, status.Metadata, AttributesOf(found));
        if (type == FileType.Regular && status.Length > 0)
        {
            FileStamp? stamp = _scan?.StampOf(status);
            file = file with { Stamp = stamp, IsKnown = stamp is not null && _scan!.Known.Contains(stamp.Value) };
            if (!file.IsKnown)
            {
                _content = Opened(FileCalls.OpenAgain(found));
                file = file with { Content = ContentOf(_content, status.Length), Source = _content };
            }
        }
        else if (type == FileType.Link)
        {
            file = file with { Target = FileCalls.TargetOf(found) };
            _fault = _cursor.Depth == 0 ? "the volume is a link, and its files are elsewhere" : _fault;
        }

        return status.Links > 1 ? file with { Number = Remember(inode, status.Links) } : file;
    }

    private int Remember(FileIdentity inode, int links)
    {
        if (_linked.Count == LinkedFilesMax)
        {
            _fault = $"its hard links become separate files, because {LinkedFilesMax} other files have hard links";
            return 0;
        }

        _linked[inode] = (++_lastNumber, links - 1);
        return _lastNumber;
    }

    /// <summary>Reads the data up to the length that the file had at first, so that a growing file cannot stall the walk.</summary>
    private IEnumerable<Extent> ContentOf(SafeFileHandle file, long length)
    {
        long offset = 0, hole = 0;
        while (offset < length)
        {
            if (offset == hole)
            {
                long data = TreeCalls.Seek(file, offset, TreeCalls.SeekData);
                if (data >= length || (data < 0 && Marshal.GetLastPInvokeError() == TreeCalls.NoMoreData))
                {
                    yield return new Extent(Math.Clamp(FileCalls.StatusOf(file).Length, offset, length), default);
                    yield break;
                }

                // A file system that cannot seek holes is read whole.
                offset = Math.Max(data, offset);
                hole = TreeCalls.Seek(file, offset, TreeCalls.SeekHole);
                hole = hole > offset ? Math.Min(hole, length) : length;
            }

            int count = (int)TreeCalls.Read(file, _buffer, (nint)Math.Min(hole - offset, _buffer.Length), offset);
            if (count <= 0)
            {
                _fault = count < 0 ? FileCalls.Error($"reading from byte {offset} on").Message : _fault;
                yield break;
            }

            yield return new Extent(offset, _buffer.AsMemory(0, count));
            offset += count;
        }
    }

    private List<ExtendedAttribute> AttributesOf(SafeFileHandle file)
    {
        byte[] path = FileCalls.Name(FileCalls.PathOf(file)); // leads to a symbolic link itself, not to its target
        int listed = (int)TreeCalls.ListAttributes(path, _buffer, _buffer.Length);
        if (listed < 0 && Marshal.GetLastPInvokeError() != TreeCalls.Unsupported)
        {
            _fault = FileCalls.Error("listing its extended attributes").Message;
        }

        List<ExtendedAttribute> attributes = [];
        int bytes = listed;
        for (ReadOnlySpan<byte> names = _buffer.AsSpan(0, Math.Max(listed, 0)).ToArray(); names.IndexOf((byte)0) is >= 0 and int end;)
        {
            byte[] name = [.. names[..(end + 1)]];
            names = names[name.Length..];
            int length = (int)TreeCalls.GetAttribute(path, name, _buffer, _buffer.Length);
            if (bytes + length > ExtendedAttribute.BytesMax)
            {
                _fault = $"its extended attributes exceed {ExtendedAttribute.BytesMax >> 20} MiB";
            }
            else if (length >= 0)
            {
                attributes.Add(new ExtendedAttribute(name, _buffer[..length]));
                bytes += length;
            }
            else if (Marshal.GetLastPInvokeError() != TreeCalls.NoAttribute)
            {
                _fault = FileCalls.Error("reading an extended attribute").Message;
            }
        }

        return attributes;
    }

    private static SafeFileHandle Opened(SafeFileHandle file)
    {
        if (file.IsInvalid)
        {
            throw FileCalls.Error("opening it");
        }

        return file;
    }
}

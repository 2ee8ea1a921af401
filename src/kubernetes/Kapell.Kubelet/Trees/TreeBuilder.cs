using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Base;
using Kapell.Kubelet.Files;
using Kapell.Storage;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Trees;

/// <summary>
/// Builds one tree in a private staging folder, and publishes it by a rename, so that it appears whole or not at all. Each entry is created
/// anew in the open current folder, so nothing is written through a link. The memory does not grow with the tree.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class TreeBuilder : IDisposable
{
    private const string Root = "tree";
    private const int SetIdBits = 0xC00, OwnerReadWrite = 0x180, WriteBackMin = 256 << 10;
    private const UnixFileMode OnlyOwner = DurableFile.Private | UnixFileMode.UserExecute;
    private readonly string _path;
    private readonly OpenFolder _staging; // holds the tree, each FileContent, and a link to each file with a FileEntry.Number
    private SafeFileHandle _current;
    private long _depth;
    private long _replaced;

    /// <param name="staging">A path on the target's file system that only the caller uses. What a crash left there is deleted.</param>
    public TreeBuilder(string staging)
    {
        _path = staging;
        FolderTree.Delete(staging);
        Directory.CreateDirectory(DurableFile.ParentOf(staging), OnlyOwner); // A tree may hold devices and setuid programs.
        Directory.CreateDirectory(staging, OnlyOwner);
        _staging = OpenFolder.Open(staging);
        _current = FileCalls.OpenFolder(staging);
    }

    /// <summary>The archive's omissions, and the metadata and special files that this user or file system cannot make.</summary>
    public Shortfall Shortfall { get; } = new();

    /// <exception cref="InvalidDataException">The entries are no tree.</exception>
    /// <exception cref="IOException">A file cannot be written.</exception>
    public void Build(IEnumerable<TreeEntry> entries)
    {
        foreach (TreeEntry entry in TreeEntry.Checked(entries))
        {
            switch (entry)
            {
                case FolderStart folder:
                    Enter(NameOf(folder.Name));
                    break;
                case FolderEnd end:
                    Leave(end);
                    break;
                case FileEntry file:
                    Add(NameOf(file.Name), file);
                    break;
                case FileContent ahead:
                    Keep(ahead);
                    break;
                case HardLink link:
                    Link(NameOf(link.Name), link.Number);
                    break;
                case Unfrozen unfrozen:
                    Shortfall.Add("its files are not of one moment: " + unfrozen.Reason);
                    break;
                case Omission omission:
                    Shortfall.Add(omission.Reason);
                    break;
            }
        }
    }

    public void Sync() => Demand(TreeCalls.SyncFileSystem(_staging.Handle) == 0, "syncing", FileCalls.Name("."));

    /// <summary>Makes the tree durable, and moves it to a path that is missing or an empty folder.</summary>
    public void Commit(string target)
    {
        using OpenFolder parent = OpenFolder.Open(DurableFile.ParentOf(target));
        byte[] name = FileCalls.Name(Path.GetFileName(target));
        Sync();
        Demand(FileCalls.Rename(_staging.Handle, FileCalls.Name(Root), parent.Handle, name), "creating", name);
        DurableFile.SyncName(target);
    }

    public void Dispose()
    {
        _current.Dispose();
        _staging.Dispose();
        FolderTree.Delete(_path);
    }

    private byte[] NameOf(byte[] name) => _depth == 0 ? FileCalls.Name(Root) : name;

    private static byte[] NameOf(FileStamp stamp) => FileCalls.Name($"content-{stamp.Inode}-{stamp.Changed}-{stamp.Length}");

    private void Keep(FileContent ahead)
    {
        byte[] name = NameOf(ahead.Stamp);
        Demand(Create(name, () => TryWrite(name, ahead.Content)), "creating", name); // Before the tree, the current folder is the staging.
    }

    private void Enter(byte[] name)
    {
        using SafeFileHandle outer = _current;
        Demand(Create(name, () => FileCalls.MakeFolder(outer, name)), "creating", name);
        _current = FileCalls.OpenFolder(outer, name);
        Demand(!_current.IsInvalid, "opening", name);
        _depth++;
    }

    private void Leave(FolderEnd end)
    {
        using SafeFileHandle inner = _current;
        byte[] up = FileCalls.Name("..");
        _current = FileCalls.OpenFolder(inner, up);
        Demand(!_current.IsInvalid, "opening", up);
        _depth--;
        Apply(inner, FileCalls.Name("."), end.Metadata, end.Attributes);
    }

    private void Add(byte[] name, FileEntry file)
    {
        FileMetadata metadata = file.Metadata;
        if (file is { IsKnown: true, Stamp: { } stamp, Metadata.Type: FileType.Regular })
        {
            // A walk may see a file twice, so its content stays. A file with further names may have no link to spare.
            bool Take() => file.Number == 0 ? TreeCalls.MakeHardLink(_staging.Handle, NameOf(stamp), _current, name, 0) == 0
                : FileCalls.Rename(_staging.Handle, NameOf(stamp), _current, name);
            Demand(Create(name, Take), "creating", name);
        }
        else if (metadata.Type == FileType.Regular)
        {
            Demand(Create(name, () => TryWrite(name, file.Content)), "creating", name);
        }
        else if (metadata.Type == FileType.Link)
        {
            Demand(Create(name, () => FileCalls.MakeLink(file.Target, _current, name)), "creating", name);
        }
        else if (!Create(name, () => TreeCalls.MakeNode(_current, name, (int)metadata.Type | OwnerReadWrite, metadata.Device) == 0))
        {
            Shortfall.Add(Error("creating", name).Message);
            return;
        }

        Apply(_current, name, metadata, file.Attributes);
        if (file.Number != 0)
        {
            Demand(TreeCalls.MakeHardLink(_current, name, _staging.Handle, FileCalls.Name($"{file.Number}"), 0) == 0, "linking", name);
        }
    }

    private bool TryWrite(byte[] name, IEnumerable<Extent> content)
    {
        using SafeFileHandle file = FileCalls.CreateFile(_current, name);
        if (file.IsInvalid)
        {
            return false;
        }

        long bytes = 0;
        foreach ((long offset, ReadOnlyMemory<byte> data) in content)
        {
            bytes += data.Length;
            Demand(!data.IsEmpty || TreeCalls.SetLength(file, offset) == 0, "extending", name);
            for (int done = 0; done < data.Length;)
            {
                int count = (int)TreeCalls.Write(file, data.Span[done..], data.Length - done, offset + done);
                Demand(count > 0, "writing", name);
                done += count;
            }
        }

        // The disk then works while the next files are read. The final sync reports any error.
        if (bytes >= WriteBackMin)
        {
            _ = TreeCalls.SyncRange(file, 0, 0, TreeCalls.BeginWriteBack);
        }

        return true;
    }

    private void Link(byte[] name, int number)
    {
        byte[] kept = FileCalls.Name($"{number}");
        if (Create(name, () => TreeCalls.MakeHardLink(_staging.Handle, kept, _current, name, 0) == 0))
        {
            return;
        }

        // A file may have as many names as the file system allows. The link in the staging folder then becomes the last one.
        int error = Marshal.GetLastPInvokeError();
        Demand(error is TreeCalls.LinkCountFull or FileCalls.NotThere, "linking", name);
        Note(FileCalls.Rename(_staging.Handle, kept, _current, name), "linking", name);
    }

    /// <summary>A walk sees a name twice if a pod deletes it and creates it again. The later entry replaces the earlier.</summary>
    private bool Create(byte[] name, Func<bool> create) => create() || (Marshal.GetLastPInvokeError() == FileCalls.Exists
        && FileCalls.Rename(_current, name, _staging.Handle, FileCalls.Name($"replaced-{_replaced++}")) && create());

    // The owner comes first, because chown clears file capabilities and the setuid and setgid bits.
    private void Apply(SafeFileHandle folder, byte[] name, FileMetadata metadata, IReadOnlyList<ExtendedAttribute> attributes)
    {
        bool isOwned = TreeCalls.SetOwner(folder, name, metadata.User, metadata.Group, TreeCalls.NoFollow) == 0;
        Note(isOwned, "setting the owner of", name);
        foreach ((byte[] attribute, byte[] value) in attributes)
        {
            byte[] path = [.. Encoding.ASCII.GetBytes(FileCalls.PathOf(folder) + "/"), .. name];
            Note(TreeCalls.SetAttribute(path, attribute, value, value.Length, 0) == 0, "setting an extended attribute of", name);
        }

        (FileTime accessed, FileTime modified) = (metadata.Accessed, metadata.Modified);
        ReadOnlySpan<long> times = [accessed.Seconds, accessed.Nanoseconds, modified.Seconds, modified.Nanoseconds];
        Note(TreeCalls.SetTimes(folder, name, times, TreeCalls.NoFollow) == 0, "setting the times of", name);
        if (metadata.Type != FileType.Link)
        {
            int mode = isOwned ? metadata.Mode : metadata.Mode & ~SetIdBits;
            Note(TreeCalls.SetMode(folder, name, mode, 0) == 0, "setting the mode of", name);
        }
    }

    private void Note(bool succeeded, string action, byte[] name)
    {
        if (!succeeded)
        {
            Shortfall.Add(Error(action, name).Message);
        }
    }

    private static void Demand(bool succeeded, string action, byte[] name)
    {
        if (!succeeded)
        {
            throw Error(action, name);
        }
    }

    private static IOException Error(string action, byte[] name) =>
        FileCalls.Error(name is [(byte)'.', 0] ? $"{action} a folder" : $"{action} \"{ByteText.Show(name.AsSpan(..^1), 100)}\"");
}

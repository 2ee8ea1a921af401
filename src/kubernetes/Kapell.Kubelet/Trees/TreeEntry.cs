using Kapell.Kubelet.Files;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Trees;

/// <summary>
/// One step of a depth-first walk of a file tree. An entry has a name within the current folder and never a path, so the depth costs
/// nothing. Names are NUL-terminated bytes.
/// </summary>
internal abstract record TreeEntry
{
    /// <summary>Passes on the entries of exactly one tree for each volume, none of which leads out of it.</summary>
    /// <exception cref="InvalidDataException">The entries are anything else.</exception>
    public static IEnumerable<TreeEntry> Checked(IEnumerable<TreeEntry> entries)
    {
        long depth = 0;
        string volume = "";
        HashSet<string> begun = [], complete = [];
        foreach (TreeEntry entry in entries)
        {
            bool isValid = entry switch
            {
                Omission or Heartbeat => true,
                VolumePart => depth == 0,
                _ when depth == 0 && complete.Contains(volume) => false,
                FileContent => depth == 0,
                FolderStart folder => IsName(folder.Name),
                FolderEnd end => depth > 0 && end.Metadata.Type == FileType.Folder,
                FileEntry file => IsName(file.Name) && Enum.IsDefined(file.Metadata.Type) && file.Metadata.Type != FileType.Folder,
                HardLink link => IsName(link.Name),
                _ => false,
            };
            if (!isValid)
            {
                throw new InvalidDataException("the archive has an entry that is outside the volume, or of an unknown type");
            }

            depth += entry switch { FolderStart => 1, FolderEnd => -1, _ => 0 };
            if (entry is VolumePart part)
            {
                begun.Add(volume = part.Volume);
            }
            else if (depth == 0 && entry is FolderEnd or FileEntry or HardLink)
            {
                complete.Add(volume);
            }

            yield return entry;
        }

        if (depth > 0 || complete.Count == 0 || !complete.IsSupersetOf(begun))
        {
            throw new InvalidDataException("the archive is incomplete");
        }
    }

    /// <summary>Returns the entry with its data replaced, if it has any.</summary>
    public TreeEntry WithContent(Func<IEnumerable<Extent>, IEnumerable<Extent>> change) => this switch
    {
        FileEntry file => file with { Content = change(file.Content) },
        FileContent ahead => ahead with { Content = change(ahead.Content) },
        _ => this,
    };

    public static bool IsName(ReadOnlySpan<byte> name) => name is [_, .., 0] && !name[..^1].ContainsAny("/\0"u8)
        && !name.SequenceEqual(".\0"u8) && !name.SequenceEqual("..\0"u8);
}

/// <summary>Begins a folder, which holds all entries up to its <see cref="FolderEnd"/>.</summary>
internal sealed record FolderStart(byte[] Name) : TreeEntry;

/// <summary>Ends a folder. Its metadata come last, because new entries change its time and inherit its default ACL.</summary>
internal sealed record FolderEnd(FileMetadata Metadata, IReadOnlyList<ExtendedAttribute> Attributes) : TreeEntry;

/// <summary>A regular file, symbolic link, pipe, socket or device.</summary>
internal sealed record FileEntry(byte[] Name, FileMetadata Metadata, IReadOnlyList<ExtendedAttribute> Attributes) : TreeEntry
{
    /// <summary>The number by which each <see cref="HardLink"/> refers to this file; 0 if none does.</summary>
    public int Number { get; init; }

    /// <summary>The target of a symbolic link.</summary>
    public byte[] Target { get; init; } = [0];

    /// <summary>The data of a regular file. A reader enumerates them once and to their end, before it asks for the next entry.</summary>
    public IEnumerable<Extent> Content { get; init; } = [];

    /// <summary>The version of a regular file with data; null if it may change unnoticed, or the walk has no ChangeScan.</summary>
    public FileStamp? Stamp { get; init; }

    /// <summary>True if the receiver has the data of <see cref="Stamp"/> already, so that <see cref="Content"/> is empty.</summary>
    public bool IsKnown { get; init; }

    /// <summary>In a walk, the open file behind <see cref="Content"/>. It is closed at the next entry.</summary>
    public SafeFileHandle? Source { get; init; }
}

/// <summary>Identifies one version of a file. Each write gives the file another stamp.</summary>
/// <param name="Changed">See <see cref="FileStatus.Changed"/>.</param>
internal readonly record struct FileStamp(ulong Inode, long Changed, long Length)
{
    public const int Bytes = 24;

    public static FileStamp Read(BinaryReader reader) => new(reader.ReadUInt64(), reader.ReadInt64(), reader.ReadInt64());

    public void Write(BinaryWriter writer)
    {
        writer.Write(Inode);
        writer.Write(Changed);
        writer.Write(Length);
    }
}

/// <summary>The data of a file, ahead of the tree. The tree does not use them if the file has changed again.</summary>
internal sealed record FileContent(FileStamp Stamp, IEnumerable<Extent> Content) : TreeEntry;

/// <summary>Names the volume of the following entries, in a copy of several.</summary>
internal sealed record VolumePart(string Volume) : TreeEntry;

/// <summary>Tells a receiver that a long walk goes on.</summary>
internal sealed record Heartbeat : TreeEntry;

/// <summary>A further name of an earlier <see cref="FileEntry"/>.</summary>
internal sealed record HardLink(byte[] Name, int Number) : TreeEntry;

/// <summary>Says what could not be read, and why.</summary>
internal record Omission(string Reason) : TreeEntry;

/// <summary>Says why the tree's files are not of one moment.</summary>
internal sealed record Unfrozen(string Reason) : Omission(Reason);

/// <summary>A piece of a file. The gaps between extents are holes, and an extent without data marks the end of a final hole.</summary>
/// <param name="Data">Valid until the next extent is read.</param>
internal readonly record struct Extent(long Offset, ReadOnlyMemory<byte> Data)
{
    public const int BytesMax = 64 << 10;
}

internal readonly record struct ExtendedAttribute(byte[] Name, byte[] Value)
{
    /// <summary>The limit for all names and values of one file.</summary>
    public const int BytesMax = 4 << 20;
}

using Kapell.Kubelet.Files;

namespace Kapell.Kubelet.Trees;

/// <summary>
/// One step of a depth-first walk of a file tree. An entry has a name within the current folder and never a path, so the depth costs
/// nothing. Names are NUL-terminated bytes.
/// </summary>
internal abstract record TreeEntry
{
    /// <summary>Passes on the entries of exactly one tree, none of which leads out of it.</summary>
    /// <exception cref="InvalidDataException">The entries are anything else.</exception>
    public static IEnumerable<TreeEntry> Checked(IEnumerable<TreeEntry> entries)
    {
        long depth = 0;
        bool isComplete = false;
        foreach (TreeEntry entry in entries)
        {
            bool isValid = entry switch
            {
                Omission => true,
                _ when isComplete => false,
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
            isComplete |= depth == 0 && entry is not Omission;
            yield return entry;
        }

        if (!isComplete)
        {
            throw new InvalidDataException("the archive is incomplete");
        }
    }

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
}

/// <summary>A further name of an earlier <see cref="FileEntry"/>.</summary>
internal sealed record HardLink(byte[] Name, int Number) : TreeEntry;

/// <summary>Says what could not be read, and why.</summary>
internal sealed record Omission(string Reason) : TreeEntry;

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

using System.Text;
using Kapell.Kubelet.Files;

namespace Kapell.Kubelet.Trees;

/// <summary>
/// The entries of one tree as bytes, for backups and between nodes. Each entry is a <see cref="Tag"/> and its fields. Numbers are LEB128,
/// and byte strings follow their length. Each item of a list follows the byte 1, and the byte 0 ends the list.
/// </summary>
/// <remarks>Tar repeats each path, which is quadratic in the depth, and needs a changing file's size and holes before its data.</remarks>
internal static class TreeArchive
{
    /// <summary>The header by which a server and a kubelet say that they know this format. Without it, they exchange tar.</summary>
    public const string Header = "Kapell-Volume-Format", Version = "2";

    private const int NameBytesMax = 8 << 10;

    private enum Tag : byte
    {
        End = 1,
        FolderStart = 2,
        FolderEnd = 3,
        File = 4,
        HardLink = 5,
        Omission = 6,
        StampedFile = 7,
        FileContent = 8,
        VolumePart = 9,
        Unfrozen = 10,
        Heartbeat = 11,
    }

    /// <exception cref="InvalidDataException">The entries are no tree.</exception>
    public static void Write(Stream target, IEnumerable<TreeEntry> entries, CancellationToken stopping)
    {
        BinaryWriter writer = Begin(target);
        foreach (TreeEntry entry in TreeEntry.Checked(entries))
        {
            Write(writer, entry, stopping);
        }

        End(writer);
    }

    /// <summary>Begins an archive whose entries are written one by one, and are not checked.</summary>
    public static BinaryWriter Begin(Stream target) => new(new BufferedStream(target, Extent.BytesMax));

    public static void Write(BinaryWriter writer, TreeEntry entry, CancellationToken stopping)
    {
        stopping.ThrowIfCancellationRequested();
        switch (entry)
        {
            case FolderStart folder:
                writer.Write((byte)Tag.FolderStart);
                WriteName(writer, folder.Name);
                break;
            case FolderEnd end:
                writer.Write((byte)Tag.FolderEnd);
                WriteMetadata(writer, end.Metadata, end.Attributes);
                break;
            case FileEntry { Stamp: { } stamp } file:
                writer.Write((byte)Tag.StampedFile);
                stamp.Write(writer);
                writer.Write(file.IsKnown);
                WriteFile(writer, file, stopping);
                break;
            case FileEntry file:
                writer.Write((byte)Tag.File);
                WriteFile(writer, file, stopping);
                break;
            case FileContent content:
                writer.Write((byte)Tag.FileContent);
                content.Stamp.Write(writer);
                WriteContent(writer, content.Content, stopping);
                break;
            case HardLink link:
                writer.Write((byte)Tag.HardLink);
                WriteName(writer, link.Name);
                writer.Write7BitEncodedInt(link.Number);
                break;
            case Omission omission:
                writer.Write((byte)(omission is Unfrozen ? Tag.Unfrozen : Tag.Omission));
                WriteBytes(writer, Encoding.UTF8.GetBytes(omission.Reason));
                break;
            case VolumePart part:
                writer.Write((byte)Tag.VolumePart);
                WriteBytes(writer, Encoding.UTF8.GetBytes(part.Volume));
                break;
            case Heartbeat:
                writer.Write((byte)Tag.Heartbeat);
                writer.Flush();
                break;
        }
    }

    public static void End(BinaryWriter writer)
    {
        writer.Write((byte)Tag.End);
        writer.Flush();
    }

    /// <summary>Reads a stream to its end. See <see cref="IsFault"/> for the exceptions.</summary>
    public static IEnumerable<TreeEntry> Read(Stream source)
    {
        BinaryReader reader = new(new BufferedStream(source, Extent.BytesMax));
        byte[] buffer = new byte[Extent.BytesMax];
        while ((Tag)reader.ReadByte() is var tag and not Tag.End)
        {
            yield return tag switch
            {
                Tag.FolderStart => new FolderStart(ReadName(reader)),
                Tag.FolderEnd => new FolderEnd(ReadMetadata(reader), ReadAttributes(reader)),
                Tag.File => ReadFile(reader, buffer),
                Tag.HardLink => new HardLink(ReadName(reader), reader.Read7BitEncodedInt()),
                Tag.Omission => new Omission(Encoding.ASCII.GetString(ReadBytes(reader, NameBytesMax))),
                Tag.StampedFile => ReadStampedFile(reader, buffer),
                Tag.FileContent => new FileContent(FileStamp.Read(reader), ReadContent(reader, buffer)),
                Tag.VolumePart => new VolumePart(Encoding.UTF8.GetString(ReadBytes(reader, NameBytesMax))),
                Tag.Unfrozen => new Unfrozen(Encoding.ASCII.GetString(ReadBytes(reader, NameBytesMax))),
                Tag.Heartbeat => new Heartbeat(),
                _ => throw new InvalidDataException("the archive has an entry of an unknown type"),
            };
        }

        if (reader.BaseStream.ReadByte() >= 0)
        {
            throw new InvalidDataException("the archive continues after its end");
        }
    }

    /// <summary>True for the failure of one tree: its archive is malformed or cut off, or its files cannot be read or written.</summary>
    public static bool IsFault(Exception e) => e is InvalidDataException or FormatException or IOException or UnauthorizedAccessException;

    private static void WriteFile(BinaryWriter writer, FileEntry file, CancellationToken stopping)
    {
        WriteName(writer, file.Name);
        WriteMetadata(writer, file.Metadata, file.Attributes);
        writer.Write7BitEncodedInt(file.Number);
        if (file.Metadata.Type != FileType.Regular)
        {
            WriteName(writer, file.Target);
            return;
        }

        WriteContent(writer, file.Content, stopping);
    }

    private static void WriteContent(BinaryWriter writer, IEnumerable<Extent> content, CancellationToken stopping)
    {
        foreach (Extent extent in content)
        {
            stopping.ThrowIfCancellationRequested();
            writer.Write(true);
            writer.Write7BitEncodedInt64(extent.Offset);
            WriteBytes(writer, extent.Data.Span);
        }

        writer.Write(false);
    }

    private static FileEntry ReadStampedFile(BinaryReader reader, byte[] buffer)
    {
        (FileStamp stamp, bool isKnown) = (FileStamp.Read(reader), reader.ReadBoolean());
        FileEntry file = ReadFile(reader, buffer) with { Stamp = stamp, IsKnown = isKnown };
        if (isKnown && file.Content.Any())
        {
            throw new InvalidDataException("the archive has data for a file that needs none");
        }

        return isKnown ? file with { Content = [] } : file;
    }

    private static FileEntry ReadFile(BinaryReader reader, byte[] buffer)
    {
        FileEntry file = new(ReadName(reader), ReadMetadata(reader), ReadAttributes(reader)) { Number = reader.Read7BitEncodedInt() };
        return file.Metadata.Type == FileType.Regular ? file with { Content = ReadContent(reader, buffer) }
            : file with { Target = ReadName(reader) };
    }

    private static IEnumerable<Extent> ReadContent(BinaryReader reader, byte[] buffer)
    {
        while (reader.ReadBoolean())
        {
            long offset = reader.Read7BitEncodedInt64();
            Memory<byte> data = buffer.AsMemory(0, ReadLength(reader, buffer.Length));
            reader.BaseStream.ReadExactly(data.Span);
            yield return new Extent(offset, data);
        }
    }

    private static void WriteMetadata(BinaryWriter writer, FileMetadata metadata, IReadOnlyList<ExtendedAttribute> attributes)
    {
        ReadOnlySpan<long> numbers = [(int)metadata.Type, metadata.Mode, metadata.User, metadata.Group, metadata.Accessed.Seconds,
            metadata.Accessed.Nanoseconds, metadata.Modified.Seconds, metadata.Modified.Nanoseconds, metadata.Device];
        foreach (long number in numbers)
        {
            writer.Write7BitEncodedInt64(number);
        }

        foreach (ExtendedAttribute attribute in attributes)
        {
            writer.Write(true);
            WriteName(writer, attribute.Name);
            WriteBytes(writer, attribute.Value);
        }

        writer.Write(false);
    }

    private static FileMetadata ReadMetadata(BinaryReader reader)
    {
        long Number() => reader.Read7BitEncodedInt64();
        FileTime Time() => new(Number(), (int)Number());
        return new FileMetadata((FileType)Number(), (int)Number(), (uint)Number(), (uint)Number(), Time(), Time(), Number());
    }

    private static List<ExtendedAttribute> ReadAttributes(BinaryReader reader)
    {
        const int CountMax = 16 << 10; // more than the kernel can list
        List<ExtendedAttribute> attributes = [];
        for (int room = ExtendedAttribute.BytesMax; reader.ReadBoolean();)
        {
            if (attributes.Count == CountMax)
            {
                throw new InvalidDataException("the archive has a file with too many extended attributes");
            }

            byte[] name = ReadName(reader), value = ReadBytes(reader, room - name.Length);
            attributes.Add(new ExtendedAttribute(name, value));
            room -= name.Length + value.Length;
        }

        return attributes;
    }

    private static void WriteName(BinaryWriter writer, byte[] name) => WriteBytes(writer, name.AsSpan(..^1));

    private static byte[] ReadName(BinaryReader reader) => [.. ReadBytes(reader, NameBytesMax), 0];

    private static void WriteBytes(BinaryWriter writer, ReadOnlySpan<byte> bytes)
    {
        writer.Write7BitEncodedInt(bytes.Length);
        writer.Write(bytes);
    }

    private static byte[] ReadBytes(BinaryReader reader, int lengthMax)
    {
        byte[] bytes = new byte[ReadLength(reader, lengthMax)];
        reader.BaseStream.ReadExactly(bytes);
        return bytes;
    }

    private static int ReadLength(BinaryReader reader, int lengthMax)
    {
        int length = reader.Read7BitEncodedInt();
        if (length < 0 || length > lengthMax)
        {
            throw new InvalidDataException("the archive has a field that is too long");
        }

        return length;
    }
}

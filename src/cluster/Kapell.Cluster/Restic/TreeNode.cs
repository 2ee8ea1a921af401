using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Trees;

namespace Kapell.Cluster.Restic;

/// <summary>An entry of a tree blob, without its name and its blobs. As in restic, the time of access is that of the last write.</summary>
internal sealed record TreeNode(FileMetadata Metadata, IReadOnlyList<ExtendedAttribute> Attributes)
{
    /// <summary>restic's name of each type, and its bits in Go's file mode.</summary>
    public static readonly (FileType Type, string Name, uint Bits)[] Types =
    [
        (FileType.Regular, "file", 0), (FileType.Folder, "dir", 1u << 31), (FileType.Link, "symlink", 1 << 27),
        (FileType.BlockDevice, "dev", 1 << 26), (FileType.CharacterDevice, "chardev", (1 << 26) | (1 << 21)),
        (FileType.Pipe, "fifo", 1 << 25), (FileType.Socket, "socket", 1 << 24),
    ];

    /// <summary>The bits for setuid, setgid and sticky, in a Unix mode and in Go's.</summary>
    private static readonly (int Unix, uint Go)[] SpecialBits = [(0x800, 1 << 23), (0x400, 1 << 22), (0x200, 1 << 20)];
    private const int Permissions = 0x1FF;

    /// <inheritdoc cref="FileEntry.Target"/>
    public byte[] Target { get; init; } = [0];

    public BlobId? Subtree { get; init; }

    public long Length { get; init; }

    /// <summary>The version of the file that was read; null if the next backup must read it again.</summary>
    public FileStamp? Stamp { get; init; }

    /// <summary>The number that all names of a file with hard links share; 0 for any other file.</summary>
    public long LinkNumber { get; init; }

    public static int UnixModeOf(uint mode) => (int)(mode & Permissions) | SpecialBits.Sum(bit => (mode & bit.Go) != 0 ? bit.Unix : 0);

    /// <summary>Writes a name as the inside of a string literal of Go, which is how restic keeps bytes that are no UTF-8.</summary>
    public static string Quote(ReadOnlySpan<byte> name)
    {
        StringBuilder text = new();
        for (int used; !name.IsEmpty; name = name[used..])
        {
            bool isText = Rune.DecodeFromUtf8(name, out Rune rune, out used) == OperationStatus.Done;
            if (isText && rune.Value is >= ' ' and not ('"' or '\\'))
            {
                text.Append(rune);
                continue;
            }

            used = 1;
            text.Append(CultureInfo.InvariantCulture, $"\\x{name[0]:x2}");
        }

        return text.ToString();
    }

    /// <summary>Reverses <see cref="Quote"/>, and adds the final NUL.</summary>
    public static byte[] Unquote(string quoted)
    {
        string[] parts = quoted.Split("\\x");
        return [.. Encoding.UTF8.GetBytes(parts[0]),
            .. parts.Skip(1).SelectMany(static part => Convert.FromHexString(part[..2]).Concat(Encoding.UTF8.GetBytes(part[2..]))), 0];
    }

    /// <summary>Returns the node's fields as JSON, without the braces.</summary>
    public byte[] ToFields()
    {
        ArrayBufferWriter<byte> text = new();
        using Utf8JsonWriter json = new(text);
        (_, string type, uint bits) = Array.Find(Types, known => known.Type == Metadata.Type);
        uint special = (uint)SpecialBits.Sum(bit => (Metadata.Mode & bit.Unix) != 0 ? bit.Go : 0);
        string modified = Format(Metadata.Modified);
        json.WriteStartObject();
        json.WriteString("type", type);
        json.WriteNumber("mode", bits | special | (uint)(Metadata.Mode & Permissions));
        json.WriteString("mtime", modified);
        json.WriteString("atime", modified);
        json.WriteNumber("uid", Metadata.User);
        json.WriteNumber("gid", Metadata.Group);
        WriteIdentity(json);
        WriteContent(json);
        WriteAttributes(json);
        json.WriteEndObject();
        json.Flush();
        return [.. text.WrittenSpan[1..^1]];
    }

    private static string Format(FileTime time)
    {
        long seconds = Math.Clamp(time.Seconds, DateTimeOffset.MinValue.ToUnixTimeSeconds(), DateTimeOffset.MaxValue.ToUnixTimeSeconds());
        return string.Create(CultureInfo.InvariantCulture,
            $"{DateTimeOffset.FromUnixTimeSeconds(seconds):s}.{Math.Clamp(time.Nanoseconds, 0, 999_999_999):D9}Z");
    }

    /// <summary>restic links the files whose inode and device are equal. An inode is reused, so the device is the link's number.</summary>
    private void WriteIdentity(Utf8JsonWriter json)
    {
        if (Stamp is { } stamp)
        {
            (long seconds, long nanoseconds) = Math.DivRem(stamp.Changed, FileTime.NanosecondsPerSecond);
            json.WriteString("ctime", Format(new FileTime(seconds, (int)nanoseconds)));
            json.WriteNumber("inode", stamp.Inode);
        }

        if (LinkNumber != 0)
        {
            json.WriteNumber("device_id", (uint)LinkNumber);
            json.WriteNumber("links", 2);
        }
    }

    private void WriteContent(Utf8JsonWriter json)
    {
        switch (Metadata.Type)
        {
            case FileType.Regular:
                json.WriteNumber("size", Length);
                break;
            case FileType.Folder:
                json.WriteString("subtree", $"{Subtree}");
                break;
            case FileType.Link:
                WriteBytes(json, "linktarget", Target);
                break;
            default:
                json.WriteNumber("device", (ulong)Metadata.Device);
                break;
        }
    }

    private void WriteAttributes(Utf8JsonWriter json)
    {
        if (Attributes.Count == 0)
        {
            return;
        }

        json.WriteStartArray("extended_attributes");
        foreach ((byte[] name, byte[] value) in Attributes)
        {
            if (value.Length > Extent.BytesMax)
            {
                throw new InvalidDataException("an extended attribute is longer than Linux allows"); // and than a TreeCursor reads
            }

            json.WriteStartObject();
            WriteBytes(json, "name", name);
            json.WriteBase64String("value", value);
            json.WriteEndObject();
        }

        json.WriteEndArray();
    }

    /// <summary>Writes NUL-terminated bytes as text, and also as <c>FIELD_raw</c> if they are no UTF-8.</summary>
    private static void WriteBytes(Utf8JsonWriter json, string field, byte[] bytes)
    {
        json.WriteString(field, Encoding.UTF8.GetString(bytes.AsSpan(..^1)));
        if (!Utf8.IsValid(bytes))
        {
            json.WriteBase64String(field + "_raw", bytes.AsSpan(..^1));
        }
    }
}

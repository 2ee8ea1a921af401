using System.Globalization;
using System.Text;
using Kapell.Kubelet.Files;

namespace Kapell.Kubelet.Trees;

/// <summary>A member of a tar archive. Each character of its path and target stands for one byte (Latin-1).</summary>
internal sealed record PaxMember(string Path, FileMetadata Metadata, string Target);

/// <summary>
/// Reads the tar archives that .NET writes in the pax format. Unlike .NET's reader, it delimits a pax record by its length as POSIX says,
/// so a name may hold a line break.
/// </summary>
internal sealed class PaxReader(Stream source)
{
    private const int BlockBytes = 512;
    private const int RecordBytesMax = 1 << 20;
    private readonly byte[] _buffer = new byte[Extent.BytesMax];
    private long _length; // of the current member's content
    private long _unread; // of that content, with its padding

    /// <summary>The member that <see cref="Next"/> has returned last.</summary>
    public PaxMember? Current { get; private set; }

    /// <summary>The number of calls of <see cref="Next"/> that have returned.</summary>
    public long Count { get; private set; }

    /// <returns>Null at the end of the archive.</returns>
    /// <exception cref="InvalidDataException">The archive is malformed or cut off.</exception>
    public PaxMember? Next()
    {
        Dictionary<string, string> records = [];
        PaxMember? member = ReadHeader(records, out bool isExtension);
        if (isExtension)
        {
            Demand(_length <= RecordBytesMax);
            ParseRecords(Encoding.Latin1.GetString(ReadAll()), records);
            member = ReadHeader(records, out _);
        }

        Count++;
        return Current = member;
    }

    public IEnumerable<Extent> Content()
    {
        for (long offset = 0; offset < _length; offset += _buffer.Length)
        {
            yield return new Extent(offset, Take(_length - offset));
        }
    }

    public void CopyTo(Stream target)
    {
        foreach (Extent extent in Content())
        {
            target.Write(extent.Data.Span);
        }
    }

    public byte[] ReadAll()
    {
        using MemoryStream content = new();
        CopyTo(content);
        return content.ToArray();
    }

    private PaxMember? ReadHeader(Dictionary<string, string> records, out bool isExtension)
    {
        while (_unread > 0)
        {
            Take(_unread);
        }

        _unread = BlockBytes;
        string block = Encoding.Latin1.GetString(Take(BlockBytes).Span);
        isExtension = block[156] == 'x';
        if (!block.AsSpan().ContainsAnyExcept('\0'))
        {
            return null;
        }

        string Field(int offset, int length) => block.Substring(offset, length).Split('\0', 2)[0];
        decimal Number(string key, int offset, int length) =>
            records.TryGetValue(key, out string? text) ? ParseDecimal(text) : ParseOctal(Field(offset, length));
        Demand(Field(257, 5) == "ustar");
        FileType type = block[156] switch
        {
            '0' => FileType.Regular,
            '2' => FileType.Link,
            '5' => FileType.Folder,
            '6' => FileType.Pipe,
            _ => 0,
        };
        decimal seconds = Number("mtime", 136, 12), whole = decimal.Floor(seconds);
        FileTime time = new((long)whole, (int)((seconds - whole) * 1_000_000_000));
        (long user, long group, long size) = ((long)Number("uid", 108, 8), (long)Number("gid", 116, 8), (long)Number("size", 124, 12));
        Demand(size >= 0);
        _length = size;
        _unread = (size + BlockBytes - 1) / BlockBytes * BlockBytes;
        string path = records.GetValueOrDefault("path") ?? $"{Field(345, 155)}/{Field(0, 100)}".TrimStart('/');
        FileMetadata metadata = new(type, (int)ParseOctal(Field(100, 8)) & 0xFFF, (uint)user, (uint)group, time, time);
        return new PaxMember(path.TrimEnd('/'), metadata, records.GetValueOrDefault("linkpath") ?? Field(157, 100));
    }

    private ReadOnlyMemory<byte> Take(long countMax)
    {
        Memory<byte> taken = _buffer.AsMemory(0, (int)Math.Min(countMax, _buffer.Length));
        if (source.ReadAtLeast(taken.Span, taken.Length, throwOnEndOfStream: false) < taken.Length)
        {
            throw new InvalidDataException("the archive is cut off");
        }

        _unread -= taken.Length;
        return taken;
    }

    // A record is "LENGTH KEY=VALUE\n", and its length counts all of that.
    private static void ParseRecords(ReadOnlySpan<char> text, Dictionary<string, string> records)
    {
        while (!text.IsEmpty)
        {
            (int space, int equals) = (text.IndexOf(' '), text.IndexOf('='));
            Demand(space > 0 && equals > space);
            Demand(int.TryParse(text[..space], out int length) && length > equals + 1 && length <= text.Length);
            records[text[(space + 1)..equals].ToString()] = text[(equals + 1)..(length - 1)].ToString();
            text = text[length..];
        }
    }

    private static decimal ParseDecimal(string text)
    {
        Demand(decimal.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out decimal value) && Math.Abs(value) < 1L << 62);
        return value;
    }

    private static long ParseOctal(string field)
    {
        string digits = "0" + field.Trim();
        Demand(!digits.AsSpan().ContainsAnyExceptInRange('0', '7'));
        return Convert.ToInt64(digits, 8);
    }

    private static void Demand(bool isWellFormed)
    {
        if (!isWellFormed)
        {
            throw new InvalidDataException("the archive has a malformed header");
        }
    }
}

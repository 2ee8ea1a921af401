using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics;
using System.Text;
using System.Text.Json;

namespace Kapell.Machinery;

/// <summary>
/// A cursor over the members of an object or the items of an array in JSON that is known to be valid (<see cref="Validate"/>). It skips a
/// value by its brackets, 64 bytes at a time, and allocates nothing. Any other value has no members.
/// </summary>
internal ref struct RawJson
{
    private const int Block = 64;
    private readonly ReadOnlySpan<byte> _json;
    private readonly bool _isObject;
    private int _nameEnd;
    private bool _isNameEscaped;
    private int _end; // of the current value; -1 until a caller needs it

    /// <param name="json">Begins with the value. Bytes after the value are ignored.</param>
    public RawJson(ReadOnlySpan<byte> json)
    {
        _json = json;
        int first = SkipSeparators(0);
        _isObject = json[first..] is [(byte)'{', ..];
        _end = _isObject || json[first..] is [(byte)'[', ..] ? first + 1 : json.Length;
    }

    /// <summary>The offset of the current member's name, or of the current item; after the last, of the closing bracket.</summary>
    public int Start { get; private set; }

    public int ValueStart { get; private set; }

    /// <summary>The length of the current member's name as it is written, with its quotes.</summary>
    public readonly int NameLength => _nameEnd - Start;

    public readonly bool IsNameEscaped => _isNameEscaped;

    /// <summary>The offset after the current value.</summary>
    public int End => _end >= 0 ? _end : _end = EndOf(_json, ValueStart);

    public ReadOnlySpan<byte> Value => _json[ValueStart..End];

    /// <summary>The current member's name, unescaped; empty for an item.</summary>
    public readonly ReadOnlySpan<byte> Name
    {
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        get => _isNameEscaped ? Unescaped(_json[Start.._nameEnd]) : _isObject ? _json[(Start + 1)..(_nameEnd - 1)] : default;
    }

    /// <exception cref="JsonException">The bytes are not exactly one JSON value.</exception>
    public static void Validate(ReadOnlySpan<byte> json)
    {
        Utf8JsonReader reader = new(json, new JsonReaderOptions { MaxDepth = JsonDepth.Inner });
        reader.Read();
        reader.Skip();
        reader.Read();
    }

    /// <summary>Returns the bytes from the value of an object's member to the end of the input; empty if it has no such member.</summary>
    public static ReadOnlySpan<byte> From(ReadOnlySpan<byte> json, scoped ReadOnlySpan<byte> name)
    {
        RawJson members = new(json);
        return members.MoveTo(name) ? json[members.ValueStart..] : default;
    }

    /// <summary>Returns the string with which the bytes begin; empty if they begin with anything else.</summary>
    public static string Text(ReadOnlySpan<byte> json)
    {
        bool isEscaped = false;
        ReadOnlySpan<byte> text = json is [(byte)'"', ..] ? json[1..(EndOfText(json, 1, out isEscaped) - 1)] : default;
        if (!isEscaped)
        {
            return Encoding.UTF8.GetString(text);
        }

        Utf8JsonReader reader = new(json);
        reader.Read();
        try
        {
            return reader.GetString()!;
        }
        catch (InvalidOperationException)
        {
            return Encoding.UTF8.GetString(text); // half a surrogate pair is valid JSON, but no string: it keeps its escapes
        }
    }

    /// <summary>Returns a string two levels down, such as <c>spec.nodeName</c>; empty if absent.</summary>
    public static string Text(ReadOnlySpan<byte> json, ReadOnlySpan<byte> outer, ReadOnlySpan<byte> inner) =>
        Text(From(From(json, outer), inner));

    /// <summary>Counts the members of an object, or the items of an array.</summary>
    public static int Count(ReadOnlySpan<byte> json)
    {
        int count = 0;
        for (RawJson cursor = new(json); cursor.MoveNext();)
        {
            count++;
        }

        return count;
    }

    public bool MoveNext()
    {
        Start = SkipSeparators(End);
        if (Start == _json.Length || _json[Start] is (byte)'}' or (byte)']')
        {
            return false;
        }

        _nameEnd = _isObject ? EndOfText(_json, Start + 1, out _isNameEscaped) : Start;
        (ValueStart, _end) = (SkipSeparators(_nameEnd), -1);
        return true;
    }

    /// <summary>Tells where the current value ends, which a caller knows after reading it with a cursor of its own.</summary>
    public void EndsAt(int end) => _end = end;

    public bool MoveTo(scoped ReadOnlySpan<byte> name)
    {
        while (MoveNext())
        {
            if (Name.SequenceEqual(name))
            {
                return true;
            }
        }

        return false;
    }

    private static byte[] Unescaped(ReadOnlySpan<byte> quoted) => Encoding.UTF8.GetBytes(Text(quoted));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int EndOfText(ReadOnlySpan<byte> json, int at, out bool isEscaped)
    {
        isEscaped = false;
        while (json[at += QuoteOrBackslash(json[at..])] == '\\')
        {
            isEscaped = true;
            at += 2;
        }

        return at + 1;
    }

    /// <summary>Finds the first quote or backslash. Most strings end within one vector, and need no call.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int QuoteOrBackslash(ReadOnlySpan<byte> json)
    {
        if (json.Length >= Vector128<byte>.Count)
        {
            Vector128<byte> head = Vector128.Create(json);
            Vector128<byte> quotes = Vector128.Equals(head, Vector128.Create((byte)'"'));
            uint found = (quotes | Vector128.Equals(head, Vector128.Create((byte)'\\'))).ExtractMostSignificantBits();
            if (found != 0)
            {
                return BitOperations.TrailingZeroCount(found);
            }
        }

        return json.IndexOfAny((byte)'"', (byte)'\\');
    }

    private static int EndOfLiteral(ReadOnlySpan<byte> json, int at)
    {
        while (json[at] is not (<= (byte)' ' or (byte)',' or (byte)'}' or (byte)']'))
        {
            at++;
        }

        return at;
    }

    private static int EndOf(ReadOnlySpan<byte> json, int at) => json[at] switch
    {
        (byte)'"' => EndOfText(json, at + 1, out _),
        (byte)'{' or (byte)'[' => EndOfBrackets(json, at + 1),
        _ => EndOfLiteral(json, at),
    };

    private static int EndOfBrackets(ReadOnlySpan<byte> json, int at)
    {
        const byte CaseBit = 0x20; // turns a square bracket into a curly one
        Span<byte> padded = stackalloc byte[Block];
        ulong beginsInText = 0, beginsEscaped = 0;
        for (int depth = 1; ; at += Block)
        {
            scoped ReadOnlySpan<byte> block = json[at..];
            if (block.Length < Block)
            {
                block.CopyTo(padded);
                block = padded;
            }

            // The prefix XOR of the quotes has a bit for each byte inside a string.
            ulong text = (Bits(block, '"') & ~Escaped(Bits(block, '\\'), ref beginsEscaped)) ^ beginsInText;
            text ^= text << 1;
            text ^= text << 2;
            text ^= text << 4;
            text ^= text << 8;
            text ^= text << 16;
            text ^= text << 32;
            beginsInText = text >> (Block - 1);

            // The closing brackets are looked at one by one only while enough of them are left to end the value.
            ulong opening = Bits(block, '{', CaseBit) & ~text, closing = Bits(block, '}', CaseBit) & ~text;
            for (; BitOperations.PopCount(closing) >= depth; closing &= closing - 1)
            {
                int place = BitOperations.TrailingZeroCount(closing);
                ulong before = (1ul << place) - 1;
                depth += BitOperations.PopCount(opening & before) - 1;
                opening &= ~before;
                if (depth == 0)
                {
                    return at + place + 1;
                }
            }

            depth += BitOperations.PopCount(opening) - BitOperations.PopCount(closing);
        }
    }

    /// <summary>Returns a bit for each byte of a block that a backslash escapes.</summary>
    /// <param name="first">1 if the block's first byte is escaped; afterwards the same for the next block.</param>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static ulong Escaped(ulong backslashes, ref ulong first)
    {
        // Unless a backslash follows another, each one escapes the next byte.
        ulong escaped = (backslashes << 1) | first;
        if ((escaped & backslashes) == 0)
        {
            first = backslashes >> (Block - 1);
            return escaped;
        }

        (escaped, first) = (first, 0);
        while ((backslashes &= ~escaped) != 0)
        {
            ulong lowest = backslashes & ~(backslashes - 1);
            escaped |= lowest << 1;
            first = lowest >> (Block - 1);
            backslashes ^= lowest;
        }

        return escaped;
    }

    /// <summary>Returns a bit for each byte of a block that is the wanted one, once the ignored bits are set.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static ulong Bits(ReadOnlySpan<byte> block, char wanted, byte ignored = 0)
    {
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        static ulong Quarter(ReadOnlySpan<byte> bytes, Vector128<byte> wanted, Vector128<byte> ignored) =>
            Vector128.Equals(Vector128.Create(bytes) | ignored, wanted).ExtractMostSignificantBits();

        Vector128<byte> all = Vector128.Create((byte)wanted), set = Vector128.Create(ignored);
        block = block[..Block];
        return Quarter(block, all, set) | (Quarter(block[16..], all, set) << 16)
            | (Quarter(block[32..], all, set) << 32) | (Quarter(block[48..], all, set) << 48);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private readonly int SkipSeparators(int at)
    {
        while (at < _json.Length && _json[at] is <= (byte)' ' or (byte)',' or (byte)':')
        {
            at++;
        }

        return at;
    }
}

using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics;
using System.Text;
using System.Text.Json;

namespace Kapell.Machinery;

/// <summary>
/// A cursor over the members of an object or the items of an array in JSON that is known to be valid (<see cref="Validate"/>). It skips a
/// value by its brackets, sixteen bytes at a time, and allocates nothing. Any other value has no members.
/// </summary>
internal ref struct RawJson
{
    private readonly ReadOnlySpan<byte> _json;
    private readonly bool _isObject;
    private int _nameEnd;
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

    /// <summary>The offset after the current value.</summary>
    public int End => _end >= 0 ? _end : _end = EndOf(_json, ValueStart);

    public ReadOnlySpan<byte> Value => _json[ValueStart..End];

    /// <summary>The current member's name, unescaped; empty for an item.</summary>
    public readonly ReadOnlySpan<byte> Name => !_isObject ? default
        : _json[Start.._nameEnd] is var quoted && quoted.Contains((byte)'\\') ? Encoding.UTF8.GetBytes(Text(quoted)) : quoted[1..^1];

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
        ReadOnlySpan<byte> text = json is [(byte)'"', ..] ? json[1..(EndOfText(json, 1) - 1)] : default;
        if (!text.Contains((byte)'\\'))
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

    public bool MoveNext()
    {
        Start = SkipSeparators(End);
        if (Start == _json.Length || _json[Start] is (byte)'}' or (byte)']')
        {
            return false;
        }

        _nameEnd = _isObject ? EndOfText(_json, Start + 1) : Start;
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

    private static int EndOfText(ReadOnlySpan<byte> json, int at)
    {
        while (json[at += json[at..].IndexOfAny((byte)'"', (byte)'\\')] == '\\')
        {
            at += 2;
        }

        return at + 1;
    }

    private static int EndOf(ReadOnlySpan<byte> json, int at) => json[at] switch
    {
        (byte)'"' => EndOfText(json, at + 1),
        (byte)'{' or (byte)'[' => EndOfBrackets(json, at + 1),
        _ => at + json.Slice(at, json[at..].IndexOfAny(",}]"u8)).TrimEnd(" \t\r\n"u8).Length,
    };

    private static int EndOfBrackets(ReadOnlySpan<byte> json, int at)
    {
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        static uint Bits(Vector128<byte> block, char wanted) =>
            Vector128.Equals(block, Vector128.Create((byte)wanted)).ExtractMostSignificantBits();

        const int Block = 16;
        const byte CaseBit = 0x20; // turns a square bracket into a curly one
        bool isInText = false;
        for (int depth = 1; ;)
        {
            // An escaped backslash, or an escape that crosses the block's end, is left to the loop below.
            if (at + Block <= json.Length && Vector128.Create(json.Slice(at, Block)) is var block
                && Bits(block, '\\') is var escapes && (escapes & ((escapes << 1) | (1 << (Block - 1)))) == 0)
            {
                // The prefix XOR of the quotes has a bit for each byte inside a string.
                uint text = (Bits(block, '"') & ~(escapes << 1)) ^ (isInText ? 1u : 0);
                text ^= text << 1;
                text ^= text << 2;
                text ^= text << 4;
                text ^= text << 8;
                block |= Vector128.Create(CaseBit);
                uint opening = Bits(block, '{') & ~text;
                for (uint closing = Bits(block, '}') & ~text; closing != 0; closing &= closing - 1)
                {
                    int place = BitOperations.TrailingZeroCount(closing);
                    if (--depth + BitOperations.PopCount(opening & ((1u << place) - 1)) == 0)
                    {
                        return at + place + 1;
                    }
                }

                (depth, isInText, at) = (depth + BitOperations.PopCount(opening), (text & (1 << (Block - 1))) != 0, at + Block);
                continue;
            }

            for (int end = at + Block; at < end; at++)
            {
                byte next = json[at];
                isInText ^= next == '"';
                at += next == '\\' ? 1 : 0;
                if (!isInText && (depth += (next | CaseBit) switch { '{' => 1, '}' => -1, _ => 0 }) == 0)
                {
                    return at + 1;
                }
            }
        }
    }

    private readonly int SkipSeparators(int at)
    {
        while (at < _json.Length && _json[at] is <= (byte)' ' or (byte)',' or (byte)':')
        {
            at++;
        }

        return at;
    }
}

using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics;
using System.Text;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Decoding;

/// <summary>
/// Rules out <see cref="ZeroFields"/> in JSON without a walk by its schema. Nearly every pod has a zero that Go keeps, such as
/// <c>"priority":0</c>, so the search also reads the name before each zero.
/// </summary>
internal static class ZeroSearch
{
    private const int Block = 16, Ahead = 2;
    private static readonly ConditionalWeakTable<ValueSchema, HashSet<int>> Omitted = [];

    /// <summary>False if the JSON certainly has no zero that a field of the schema omits.</summary>
    public static bool MayFind(ReadOnlySpan<byte> json, ValueSchema schema)
    {
        int last = json.Length - Block - Ahead;
        for (int next = 0; last >= 0 && next < last + Block; next += Block)
        {
            int start = Math.Min(next, last);
            for (uint places = BeforeZeros(json.Slice(start, Block + Ahead)); places != 0; places &= places - 1)
            {
                int at = start + BitOperations.TrailingZeroCount(places);
                if (MayBeOmitted(json[..(at + 1)], json[at + 1], schema))
                {
                    return true;
                }
            }
        }

        return last < 0;
    }

    /// <summary>Returns a bit for each colon or blank that is followed by <c>fa</c>, by two quotes, or by a 0 that ends a value.</summary>
    private static uint BeforeZeros(ReadOnlySpan<byte> piece)
    {
        static Vector128<byte> Is(Vector128<byte> block, char wanted) => Vector128.Equals(block, Vector128.Create((byte)wanted));
        static Vector128<byte> IsBlank(Vector128<byte> block) => Vector128.LessThanOrEqual(block, Vector128.Create((byte)' '));

        Vector128<byte> a = Vector128.Create(piece), b = Vector128.Create(piece[1..]), c = Vector128.Create(piece[Ahead..]);
        Vector128<byte> zero = (Is(b, 'f') & Is(c, 'a')) | (Is(b, '"') & Is(c, '"'))
            | (Is(b, '0') & (Is(c, ',') | Is(c, '}') | IsBlank(c)));
        return ((Is(a, ':') | IsBlank(a)) & zero).ExtractMostSignificantBits();
    }

    /// <param name="before">The JSON before the zero.</param>
    /// <param name="zero">The zero's first byte.</param>
    private static bool MayBeOmitted(ReadOnlySpan<byte> before, byte zero, ValueSchema schema)
    {
        ReadOnlySpan<byte> blanks = " \t\r\n"u8;
        if (before.TrimEnd(blanks) is not [.. var member, (byte)':'] || member.TrimEnd(blanks) is not [.. var text, (byte)'"'])
        {
            return false; // an item of a list, or a part of a string such as "f:failureThreshold"
        }

        ReadOnlySpan<byte> name = text[(text.LastIndexOf((byte)'"') + 1)..];
        return name.Contains((byte)'\\') || Omitted.GetValue(schema, OmittedIn).Contains(HashOf(name, zero));
    }

    /// <summary>Returns the hashes of all fields, at any depth, that omit their zero. A collision only costs a walk.</summary>
    private static HashSet<int> OmittedIn(ValueSchema root)
    {
        HashSet<int> hashes = [];
        HashSet<TypeSchema> visited = [];
        void Visit(ValueSchema value)
        {
            if (value.Items is { } items)
            {
                Visit(items);
            }

            if (value.Type is not { } type || !visited.Add(type))
            {
                return;
            }

            foreach (FieldSchema field in type.Fields)
            {
                if (ZeroFields.Omits(field))
                {
                    hashes.Add(HashOf(Encoding.UTF8.GetBytes(field.Name), ZeroOf(field.Value.Kind)));
                }

                Visit(field.Value);
            }
        }

        Visit(root);
        return hashes;
    }

    private static byte ZeroOf(ValueKind kind) => kind switch
    {
        ValueKind.Boolean => (byte)'f',
        ValueKind.Int32 or ValueKind.Int64 => (byte)'0',
        _ => (byte)'"',
    };

    private static int HashOf(ReadOnlySpan<byte> name, byte zero)
    {
        HashCode hash = default;
        hash.AddBytes(name);
        hash.Add(zero);
        return hash.ToHashCode();
    }
}

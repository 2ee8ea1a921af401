using System.Buffers;
using System.Text;

namespace Kapell.Transport.Http2;

/// <summary>Encodes response headers without a dynamic table, because the server sends only a few short ones.</summary>
internal static class HpackWriter
{
    /// <summary>Writes a literal field without indexing or Huffman coding. The name must be lower-case.</summary>
    public static void Write(ArrayBufferWriter<byte> output, string name, string value)
    {
        Byte(output, 0);
        Text(output, name);
        Text(output, value);
    }

    /// <summary>Writes a field like the overload with a name, whose name is an entry of the static table.</summary>
    public static void Write(ArrayBufferWriter<byte> output, int nameIndex, string value)
    {
        Integer(output, nameIndex, 15);
        Text(output, value);
    }

    /// <summary>Writes the :status field, as an index if the static table has the code.</summary>
    public static void Status(ArrayBufferWriter<byte> output, int status)
    {
        int indexed = status switch { 200 => 8, 204 => 9, 400 => 12, 404 => 13, 500 => 14, _ => 0 };
        if (indexed > 0)
        {
            Byte(output, (byte)(0x80 | indexed));
            return;
        }

        // A literal field without indexing, whose name is entry 8 (:status) of the static table.
        Byte(output, 0x08);
        Text(output, status.ToString(System.Globalization.CultureInfo.InvariantCulture));
    }

    private static void Byte(ArrayBufferWriter<byte> output, byte value)
    {
        output.GetSpan(1)[0] = value;
        output.Advance(1);
    }

    private static void Text(ArrayBufferWriter<byte> output, string text)
    {
        int length = Encoding.UTF8.GetByteCount(text);
        Integer(output, length, 127);
        output.Advance(Encoding.UTF8.GetBytes(text, output.GetSpan(length)));
    }

    /// <param name="prefixMax">The largest value of the first byte's prefix (RFC 7541 §5.1).</param>
    private static void Integer(ArrayBufferWriter<byte> output, int value, byte prefixMax)
    {
        if (value >= prefixMax)
        {
            Byte(output, prefixMax);
            for (value -= prefixMax; value >= 128; value >>= 7)
            {
                Byte(output, (byte)(value | 0x80));
            }
        }

        Byte(output, (byte)value);
    }
}

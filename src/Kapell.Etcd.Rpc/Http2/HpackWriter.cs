using System.Buffers;
using System.Text;

namespace Kapell.Etcd.Rpc.Http2;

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
        byte[] bytes = Encoding.UTF8.GetBytes(text);
        int length = bytes.Length;
        if (length < 127)
        {
            Byte(output, (byte)length);
        }
        else
        {
            Byte(output, 127);
            length -= 127;
            while (length >= 128)
            {
                Byte(output, (byte)((length & 0x7f) | 0x80));
                length >>= 7;
            }

            Byte(output, (byte)length);
        }

        output.Write(bytes);
    }
}

using System.Buffers;
using System.Globalization;
using System.Text;
using Grpc.Core;
using Kapell.Transport.Http2;

namespace Kapell.Bench.Light;

/// <summary>
/// Encodes request headers with HPACK (RFC 7541) as gRPC clients do: after its first use, a field is sent as an index into the connection's
/// dynamic table.
/// </summary>
internal sealed class LightHeaders(string authority)
{
    private const int StaticFields = 61;
    private const byte MethodPost = 0x83;
    private const byte SchemeHttp = 0x86;
    private const byte Indexed = 0x80;
    private const byte LiteralIndexed = 0x40;
    private readonly Dictionary<(string Name, string Value), int> _places = []; // Each field's insertion order in the dynamic table.
    private readonly ArrayBufferWriter<byte> _block = new(256);

    /// <summary>Encodes a request's header block. The span is valid until the next call, and blocks must be sent in order.</summary>
    public ReadOnlySpan<byte> Encode(string path)
    {
        _block.ResetWrittenCount();
        Byte(MethodPost);
        Byte(SchemeHttp);
        Field(":path", path);
        Field(":authority", authority);
        Field("content-type", "application/grpc");
        Field("te", "trailers");
        return _block.WrittenSpan;
    }

    /// <summary>Reads the gRPC status from a call's trailers; null if the fields are the initial response headers.</summary>
    public static Status? StatusOf(List<HpackHeader> fields)
    {
        string? code = null;
        string message = "";
        foreach (HpackHeader field in fields)
        {
            if (field.Is("grpc-status"u8))
            {
                code = field.ValueText;
            }
            else if (field.Is("grpc-message"u8))
            {
                message = Uri.UnescapeDataString(field.ValueText);
            }
        }

        return code is null ? null
            : code == "0" ? Status.DefaultSuccess
            : new Status((StatusCode)int.Parse(code, CultureInfo.InvariantCulture), message);
    }

    // The dynamic table stays below 64 fields and 4096 bytes, so nothing is evicted and an index fits into one byte.
    private void Field(string name, string value)
    {
        if (_places.TryGetValue((name, value), out int place))
        {
            Byte((byte)(Indexed | (StaticFields + _places.Count - place)));
            return;
        }

        _places[(name, value)] = _places.Count;
        Byte(LiteralIndexed);
        Text(name);
        Text(value);
    }

    private void Text(string text)
    {
        byte[] bytes = Encoding.ASCII.GetBytes(text);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(bytes.Length, 126);
        Byte((byte)bytes.Length);
        _block.Write(bytes);
    }

    private void Byte(byte value)
    {
        _block.GetSpan(1)[0] = value;
        _block.Advance(1);
    }
}

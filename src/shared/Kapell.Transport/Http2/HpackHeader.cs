using System.Text;

namespace Kapell.Transport.Http2;

/// <summary>
/// One HTTP/2 header field. A field in the dynamic table is the same instance in every request, so values derived from it (such as the
/// method for a path) can be cached on it.
/// </summary>
internal sealed class HpackHeader(byte[] name, byte[] value)
{
    private string? _nameText;
    private string? _valueText;
    private FieldKind _kind;

    public HpackHeader(string name, string value)
        : this(Encoding.ASCII.GetBytes(name), Encoding.ASCII.GetBytes(value))
    {
    }

    public byte[] Name => name;

    public byte[] Value => value;

    public string NameText => _nameText ??= Encoding.Latin1.GetString(name);

    public string ValueText => _valueText ??= Encoding.Latin1.GetString(value);

    /// <summary>The field's kind in a request, computed on first use.</summary>
    public FieldKind Kind => _kind == FieldKind.Unknown ? _kind = RequestFields.KindOf(name, value) : _kind;

    /// <summary>A cache slot for a value that the application derives from this field.</summary>
    public object? Meaning { get; set; }

    /// <summary>The field's size in the dynamic table (RFC 7541 §4.1).</summary>
    public int Size => name.Length + value.Length + 32;

    public bool Is(ReadOnlySpan<byte> wanted) => name.AsSpan().SequenceEqual(wanted);
}

using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Kapell.Base;

namespace Kapell.Mvcc;

/// <summary>
/// A record that is kept as a <see cref="Delta"/> from a whole record of the same page, its model. The bytes are the record without its
/// value, the delta, and a trailer. This form exists only in memory: files and responses have whole records.
/// </summary>
internal readonly ref struct PackedRecord(ReadOnlySpan<byte> stored)
{
    private readonly ReadOnlySpan<byte> _stored = stored;
    private readonly Trailer _trailer = MemoryMarshal.Read<Trailer>(stored[^TrailerBytes..]);

    /// <summary>The record without its value, so that keys and revisions are read without unpacking.</summary>
    public ReadOnlySpan<byte> Head => _stored[.._trailer.HeadLength];

    public int WholeLength => _trailer.WholeLength;

    /// <summary>The model's offset in the page.</summary>
    public int Model => _trailer.Model;

    private static int TrailerBytes => Unsafe.SizeOf<Trailer>();

    /// <summary>Overwrites a whole record with its packed form, which must be shorter, and returns that form's length.</summary>
    public static int Overwrite(Span<byte> whole, int model, ReadOnlySpan<byte> delta)
    {
        KeyValueRecord record = KeyValueRecord.Parse(whole);
        int headLength = record.BeforeValue.Length + record.AfterValue.Length;
        int length = headLength + delta.Length + TrailerBytes;
        Check.That(length < whole.Length);
        record.AfterValue.CopyTo(whole[record.BeforeValue.Length..]);
        delta.CopyTo(whole[headLength..]);
        MemoryMarshal.Write(whole[(headLength + delta.Length)..], new Trailer(headLength, whole.Length, model));
        return length;
    }

    public void Unpack(ReadOnlySpan<byte> model, Span<byte> into) => Delta.Apply(model, _stored[_trailer.HeadLength..^TrailerBytes], into);

    private readonly record struct Trailer(int HeadLength, int WholeLength, int Model);
}

using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Kapell.Base;
using Kapell.Mvcc.Values;

namespace Kapell.Mvcc;

/// <summary>
/// A record that is kept as a <see cref="Delta"/> from a whole record of the same page, its model, or whose value is in a value file. The
/// bytes are the record without its value, the delta or the place, and a trailer. This form exists only in memory.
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

    /// <summary>The place of the whole record; null for a delta.</summary>
    public ValuePlace? Place
    {
        get
        {
            if (_trailer.Model > 0)
            {
                return null;
            }

            InFile inFile = MemoryMarshal.Read<InFile>(_stored[_trailer.HeadLength..]);
            return new ValuePlace(-_trailer.Model, inFile.Offset, WholeLength, inFile.Crc);
        }
    }

    /// <summary>The bytes after the head of a record with a <see cref="Place"/>.</summary>
    public static int PlaceBytes => Unsafe.SizeOf<InFile>() + TrailerBytes;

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

    /// <summary>Writes a place after the head, into the last <see cref="PlaceBytes"/>.</summary>
    public static void WritePlace(Span<byte> stored, ValuePlace place)
    {
        MemoryMarshal.Write(stored[^PlaceBytes..], new InFile(place.Offset, place.Crc));
        MemoryMarshal.Write(stored[^TrailerBytes..], new Trailer(stored.Length - PlaceBytes, place.Length, -place.File));
    }

    public void Unpack(ReadOnlySpan<byte> model, Span<byte> into) => Delta.Apply(model, _stored[_trailer.HeadLength..^TrailerBytes], into);

    private readonly record struct InFile(int Offset, uint Crc);

    /// <param name="Model">The model's offset, or the negated number of the value file.</param>
    private readonly record struct Trailer(int HeadLength, int WholeLength, int Model);
}

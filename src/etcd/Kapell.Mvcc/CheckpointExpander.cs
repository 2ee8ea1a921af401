using System.Buffers;
using Kapell.Mvcc.Values;

namespace Kapell.Mvcc;

/// <summary>Turns a checkpoint that names value files into one that holds all values, which is what peers of every version read.</summary>
internal static class CheckpointExpander
{
    private const int PieceBytes = 128 << 10;

    /// <summary>Yields the content in pieces, each valid until the next. The files stay open until the enumeration ends.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> Expand(CheckpointReader reader, ValueFolder folder)
    {
        using ValueLog values = new(folder);
        reader.Files?.ForEach(values.Open);
        ArrayBufferWriter<byte> piece = new();
        CheckpointSource.WriteHeader(piece, CheckpointSource.Magic, reader.Revision, reader.CompactRevision, reader.Leases);
        while (reader.MoveNext())
        {
            WriteWhole(piece, reader, values);
            if (piece.WrittenCount >= PieceBytes)
            {
                yield return piece.WrittenMemory;
                piece.ResetWrittenCount();
            }
        }

        CheckpointSource.WriteWords(piece, 0);
        yield return piece.WrittenMemory;
    }

    private static void WriteWhole(ArrayBufferWriter<byte> piece, CheckpointReader reader, ValueLog values)
    {
        int length = reader.Place?.Length ?? reader.Record.Length;
        CheckpointSource.WriteWords(piece, (uint)length | reader.Flags, reader.Sub);
        if (reader.Place is { } place)
        {
            values.Read(place, KeyValueRecord.KeyOf(reader.Record), piece.GetSpan(length)[..length]);
            piece.Advance(length);
        }
        else
        {
            piece.Write(reader.Record);
        }
    }
}

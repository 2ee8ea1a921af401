using System.Buffers;
using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Kapell.Base;

/// <summary>
/// Encodes bytes as copies from a model and the literal bytes between them. A delta is a sequence of: the number of literal bytes, those
/// bytes, and the offset and length of a copy; numbers are varints. Deltas live only in memory, so this format may change.
/// </summary>
/// <remarks>A general compressor with the model as its dictionary needs several times as long to unpack, which lists would pay.</remarks>
internal static class Delta
{
    private const int Window = 16; // the bytes that a hash covers
    private const int Stride = 8; // the distance between the model's indexed windows
    private const int StepBytesMax = 15; // three varints

    [ThreadStatic]
    private static LastModel? _last;

    /// <returns>The delta that turns the model into the target; null if it would be longer than <paramref name="bytesMax"/>.</returns>
    public static byte[]? Of(ReadOnlySpan<byte> model, ReadOnlySpan<byte> target, int bytesMax)
    {
        if (model.Length < Window)
        {
            return null;
        }

        int slots = (int)BitOperations.RoundUpToPowerOf2((uint)model.Length / Stride * 2);
        int[]? table = model.Length > LastModel.BytesMax ? ArrayPool<int>.Shared.Rent(slots) : null;
        Span<int> index = table is null ? (_last ??= new LastModel()).IndexOf(model, slots) : Fill(table.AsSpan(0, slots), model);
        byte[] delta = ArrayPool<byte>.Shared.Rent(bytesMax);
        int length = Encode(model, index, target, delta.AsSpan(0, bytesMax));
        byte[]? result = length < 0 ? null : delta[..length];
        if (table is not null)
        {
            ArrayPool<int>.Shared.Return(table);
        }

        ArrayPool<byte>.Shared.Return(delta);
        return result;
    }

    /// <param name="target">Has room for the bytes that the delta was made from.</param>
    public static void Apply(ReadOnlySpan<byte> model, ReadOnlySpan<byte> delta, Span<byte> target)
    {
        for (int at = 0, to = 0; at < delta.Length;)
        {
            int literal = Read(delta, ref at);
            delta.Slice(at, literal).CopyTo(target[to..]);
            (at, to) = (at + literal, to + literal);
            int from = Read(delta, ref at), count = Read(delta, ref at);
            model.Slice(from, count).CopyTo(target[to..]);
            to += count;
        }
    }

    /// <summary>Fills an index with the offsets of the model's windows, by their hash, and returns it.</summary>
    private static Span<int> Fill(Span<int> index, scoped ReadOnlySpan<byte> model)
    {
        index.Clear();
        for (int at = model.Length - Window; at >= 0; at -= Stride)
        {
            index[Hash(model[at..]) & (index.Length - 1)] = at;
        }

        return index;
    }

    /// <returns>The length of the delta, or -1 if it does not fit.</returns>
    private static int Encode(ReadOnlySpan<byte> model, ReadOnlySpan<int> index, ReadOnlySpan<byte> target, Span<byte> delta)
    {
        int length = 0, done = 0, shift = 0; // shift: a position in the model minus the same in the target, in the last copy
        for (int at = 0; at <= target.Length - Window; at++)
        {
            if (length + (at - done) + StepBytesMax > delta.Length)
            {
                return -1;
            }

            // Most differences, such as times and UIDs, replace bytes by as many others, so the last copy goes on after them.
            int from = at + shift;
            if (from > model.Length - Window || Word(model[from..]) != Word(target[at..]))
            {
                from = index[Hash(target[at..]) & (index.Length - 1)];
                if (Word(model[from..]) != Word(target[at..]) || Word(model[(from + 8)..]) != Word(target[(at + 8)..]))
                {
                    continue;
                }
            }

            while (at > done && from > 0 && model[from - 1] == target[at - 1])
            {
                (at, from) = (at - 1, from - 1);
            }

            int count = target[at..].CommonPrefixLength(model[from..]);
            WriteStep(delta, ref length, target[done..at], from, count);
            (shift, done, at) = (from - at, at + count, at + count - 1);
        }

        if (length + (target.Length - done) + StepBytesMax > delta.Length)
        {
            return -1;
        }

        WriteStep(delta, ref length, target[done..], 0, 0);
        return length;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static ulong Word(ReadOnlySpan<byte> bytes) => MemoryMarshal.Read<ulong>(bytes);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int Hash(ReadOnlySpan<byte> window) =>
        (int)(unchecked(((Word(window) * 0x9E3779B97F4A7C15) ^ Word(window[8..])) * 0xC2B2AE3D27D4EB4F) >> 40);

    private static void WriteStep(Span<byte> delta, ref int at, ReadOnlySpan<byte> literal, int from, int count)
    {
        Write(delta, ref at, literal.Length);
        literal.CopyTo(delta[at..]);
        at += literal.Length;
        Write(delta, ref at, from);
        Write(delta, ref at, count);
    }

    private static void Write(Span<byte> delta, ref int at, int number)
    {
        for (; number >= 0x80; number >>= 7)
        {
            delta[at++] = (byte)((number & 0x7F) | 0x80);
        }

        delta[at++] = (byte)number;
    }

    private static int Read(ReadOnlySpan<byte> delta, ref int at)
    {
        int number = 0, shift = 0;
        for (; delta[at] >= 0x80; shift += 7)
        {
            number |= (delta[at++] & 0x7F) << shift;
        }

        return number | (delta[at++] << shift);
    }

    /// <summary>A thread's last small model with its index. Indexing is half of a delta's cost, and siblings come in a row.</summary>
    private sealed class LastModel
    {
        public const int BytesMax = 16 << 10;
        private readonly byte[] _bytes = new byte[BytesMax];
        private readonly int[] _index = new int[BytesMax / Stride * 2];
        private int _length;

        public Span<int> IndexOf(scoped ReadOnlySpan<byte> model, int slots)
        {
            if (model.SequenceEqual(_bytes.AsSpan(0, _length)))
            {
                return _index.AsSpan(0, slots);
            }

            model.CopyTo(_bytes);
            _length = model.Length;
            return Fill(_index.AsSpan(0, slots), model);
        }
    }
}

using System.Buffers;

namespace Kapell.Transport.Http2;

/// <summary>
/// A double buffer for outgoing frames: one half fills while the other is sent. The halves are rented, so that an idle connection holds
/// none. Not thread-safe.
/// </summary>
internal sealed class FrameBuffer
{
    private const int CapacityMin = 16 * 1024;
    private byte[] _filling = [], _flushing = [];
    private int _lastBatch;

    /// <summary>The number of bytes buffered since the last <see cref="Swap"/>.</summary>
    public int Waiting { get; private set; }

    public void Put(FrameType type, byte flags, int stream, ReadOnlySpan<byte> payload)
    {
        int end = Waiting + FrameHead.Bytes + payload.Length;
        if (end > _filling.Length)
        {
            byte[] larger = ArrayPool<byte>.Shared.Rent(Math.Max(end, Math.Max(CapacityMin, _lastBatch)));
            _filling.AsSpan(0, Waiting).CopyTo(larger);
            Return(ref _filling);
            _filling = larger;
        }

        new FrameHead(payload.Length, type, flags, stream).Write(_filling.AsSpan(Waiting));
        payload.CopyTo(_filling.AsSpan(Waiting + FrameHead.Bytes));
        Waiting = end;
    }

    /// <summary>Returns the buffered bytes for sending. They stay valid until the next swap or <see cref="Sent"/>.</summary>
    public ReadOnlyMemory<byte> Swap()
    {
        Sent();
        (_flushing, _filling, _lastBatch, Waiting) = (_filling, [], Waiting, 0);
        return _flushing.AsMemory(0, _lastBatch);
    }

    /// <summary>Gives back the half of the last swap.</summary>
    public void Sent() => Return(ref _flushing);

    private static void Return(ref byte[] half)
    {
        if (half.Length > 0)
        {
            ArrayPool<byte>.Shared.Return(half);
            half = [];
        }
    }
}

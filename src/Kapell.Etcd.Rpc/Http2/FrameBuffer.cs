using System.Buffers;

namespace Kapell.Etcd.Rpc.Http2;

/// <summary>A double buffer for outgoing frames: one half fills while the other is sent. Not thread-safe.</summary>
internal sealed class FrameBuffer
{
    private const int CapacityAtFirst = 16 * 1024;
    private const int KeptCapacity = 1 << 20;
    private ArrayBufferWriter<byte> _filling = new(CapacityAtFirst);
    private ArrayBufferWriter<byte> _flushing = new(CapacityAtFirst);

    /// <summary>The number of bytes buffered since the last <see cref="Swap"/>.</summary>
    public int Waiting => _filling.WrittenCount;

    public void Put(FrameType type, byte flags, int stream, ReadOnlySpan<byte> payload)
    {
        Span<byte> into = _filling.GetSpan(FrameHead.Bytes + payload.Length);
        new FrameHead(payload.Length, type, flags, stream).Write(into);
        payload.CopyTo(into[FrameHead.Bytes..]);
        _filling.Advance(FrameHead.Bytes + payload.Length);
    }

    /// <summary>Returns the buffered bytes for sending. They stay valid until the next swap.</summary>
    public ReadOnlyMemory<byte> Swap()
    {
        (_filling, _flushing) = (_flushing, _filling);
        if (_filling.Capacity > KeptCapacity)
        {
            _filling = new ArrayBufferWriter<byte>(CapacityAtFirst);
        }
        else
        {
            _filling.ResetWrittenCount();
        }

        return _flushing.WrittenMemory;
    }
}

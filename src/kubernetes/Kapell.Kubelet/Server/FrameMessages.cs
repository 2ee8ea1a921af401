using Kapell.Base;

namespace Kapell.Kubelet.Server;

/// <summary>
/// Rewrites each incoming WebSocket frame into a complete message. Kubernetes' server reads single frames, so its clients prefix every
/// frame with the channel byte, even within a fragmented message. .NET's WebSocket would hide the frame boundaries.
/// </summary>
/// <param name="inner">The upgraded connection, owned by this stream.</param>
internal sealed class FrameMessages(Stream inner) : FlowingStream
{
    private const byte Final = 0x80, Opcode = 0x0F, Masked = 0x80, LastDataOpcode = 2;
    private int _headerAt; // position in the frame header: byte 0, byte 1, or 2 for the extended length and the mask
    private int _lengthBytes;
    private int _maskBytes;
    private ulong _payload; // payload bytes remaining in the current frame
    private byte _kind = LastDataOpcode; // opcode of the message that continuation frames belong to

    public override bool CanRead => true;

    public override bool CanWrite => true;

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        int count = await inner.ReadAsync(buffer, cancellationToken);
        Rewrite(buffer.Span[..count]);
        return count;
    }

    public override Task<int> ReadAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        ReadAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default) =>
        inner.WriteAsync(buffer, cancellationToken);

    public override Task WriteAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        inner.WriteAsync(buffer, offset, count, cancellationToken);

    public override Task FlushAsync(CancellationToken cancellationToken) => inner.FlushAsync(cancellationToken);

    public override async ValueTask DisposeAsync()
    {
        await inner.DisposeAsync();
        await base.DisposeAsync();
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            inner.Dispose();
        }

        base.Dispose(disposing);
    }

    /// <summary>Parses the frames (RFC 6455 §5.2) and sets FIN and the message's opcode in the first byte of each data frame.</summary>
    private void Rewrite(Span<byte> bytes)
    {
        for (int i = 0; i < bytes.Length; i++)
        {
            if (_headerAt == 0)
            {
                byte opcode = (byte)(bytes[i] & Opcode);
                if (opcode <= LastDataOpcode)
                {
                    _kind = opcode == 0 ? _kind : opcode;
                    bytes[i] = (byte)((bytes[i] & ~Opcode) | Final | _kind);
                }

                _headerAt = 1;
            }
            else if (_headerAt == 1)
            {
                int length = bytes[i] & ~Masked;
                (_lengthBytes, _payload) = length switch { 126 => (2, 0UL), 127 => (8, 0UL), _ => (0, (ulong)length) };
                _maskBytes = (bytes[i] & Masked) != 0 ? 4 : 0;
                _headerAt = 2;
            }
            else if (_lengthBytes > 0)
            {
                _payload = (_payload << 8) | bytes[i];
                _lengthBytes--;
            }
            else if (_maskBytes > 0)
            {
                _maskBytes--;
            }
            else
            {
                int skipped = (int)Math.Min(_payload, (ulong)(bytes.Length - i));
                _payload -= (ulong)skipped;
                i += skipped - 1;
            }

            if (_headerAt == 2 && _lengthBytes == 0 && _maskBytes == 0 && _payload == 0)
            {
                _headerAt = 0;
            }
        }
    }
}

using System.Buffers;
using System.Runtime.CompilerServices;
using Kapell.Base;

namespace Kapell.Transport.Traffic;

/// <summary>
/// Carries one direction of a request or relay, a piece at a time, between the two <see cref="MeteredStream"/>s of a copier. Short memory
/// makes the pieces smaller, and no transfer waits for another. An idle transfer holds no buffer.
/// </summary>
/// <remarks>
/// A copier's own buffer has 64 KiB, and is given back while its zero-byte read waits. So all waiting happens in that read: a write only
/// starts to send the transfer's own piece, and the next read awaits it. The copier must write each piece that it has read, unchanged.
/// </remarks>
/// <param name="isReserved">True if the lease includes <see cref="ReservedBytes"/> for this transfer.</param>
internal sealed class Transfer(TrafficBudget.Lease lease, bool isReserved)
{
    /// <summary>The bytes of an HTTP/2 response that HttpClient takes from a backend, whether they are read or not.</summary>
    public const int WindowBytes = 128 << 10;

    /// <summary>A piece that, with the framing of HTTP and TLS, fits into an array of 4 KiB.</summary>
    public const int SmallPiece = 4000;

    public const int ReservedBytes = CopiesOfPiece * SmallPiece;

    /// <summary>A piece on its way to a stalled receiver is held here, by the HTTP layer, by TLS and by the socket's writer.</summary>
    private const int CopiesOfPiece = 4;

    /// <summary>The piece of a transfer that gets no buffer at all. The charge for its connections covers that.</summary>
    private const int TinyPiece = 1000;

    private const int MediumPiece = 4 * SmallPiece, LargePiece = 16 * SmallPiece;
    private Task _writing = Task.CompletedTask;
    private byte[]? _piece;
    private int _count, _buffered;
    private bool _mayHaveMuch = true;

    /// <summary>Gets the size of each piece that has been read.</summary>
    public Action<int>? Consumed { get; init; }

    /// <summary>True if <see cref="WindowBytes"/> are charged while the receiver is slow. Without room the transfer then fails.</summary>
    public bool BorrowsWindow { get; init; }

    /// <summary>True once a piece has been asked for. The transfer cannot be repeated then.</summary>
    public bool HasBegun { get; private set; }

    /// <summary>True if the receiver has failed. A copier gets that error from its next read, and would blame the sender.</summary>
    public bool HasWriteFailed => _writing.IsFaulted || _writing.IsCanceled;

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<int> ReadAsync(Stream from, Memory<byte> buffer, CancellationToken cancellation)
    {
        if (_piece is null)
        {
            HasBegun = true;
            await (BorrowsWindow && !_writing.IsCompleted ? HoldWindowAsync() : _writing);
            Buffer(0);
            _ = await from.ReadAsync(Memory<byte>.Empty, cancellation);
            int size = TakeSpareRoom();
            if (size == SmallPiece && !isReserved && !Buffer(ReservedBytes, Urgency.Established))
            {
                size = TinyPiece;
            }

            byte[] piece = ArrayPool<byte>.Shared.Rent(size);
            _count = await from.ReadAsync(piece.AsMemory(0, size), cancellation);
            _piece = piece;
            _mayHaveMuch = _count >= SmallPiece;
            Consumed?.Invoke(_count);
        }

        if (buffer.IsEmpty)
        {
            return 0;
        }

        _piece.AsSpan(0, _count).CopyTo(buffer.Span);
        if (_count == 0)
        {
            ArrayPool<byte>.Shared.Return(_piece);
            _piece = null;
            Buffer(0);
        }

        return _count;
    }

    public void StartWriting(Stream to, int count, CancellationToken cancellation)
    {
        Check.That(_piece is not null && count == _count);
        _writing = WriteAsync(to, _piece!, count, cancellation);
        _piece = null;
    }

    public void StartFlushing(Stream to, CancellationToken cancellation) => _writing = FlushAsync(_writing, to, cancellation);

    private static async Task WriteAsync(Stream to, byte[] piece, int count, CancellationToken cancellation)
    {
        await to.WriteAsync(piece.AsMemory(0, count), cancellation);
        ArrayPool<byte>.Shared.Return(piece); // After a failure, the receiver may still use the array.
    }

    private static async Task FlushAsync(Task writing, Stream to, CancellationToken cancellation)
    {
        await writing;
        await to.FlushAsync(cancellation);
    }

    private async Task HoldWindowAsync()
    {
        if (!lease.TryGrow(WindowBytes))
        {
            lease.NoteRefusal();
            throw new IOException("too many clients of this site do not read their streams");
        }

        await _writing;
        lease.Shrink(WindowBytes); // After a failure, the lease ends.
    }

    /// <returns>The size of the next piece.</returns>
    private int TakeSpareRoom()
    {
        if (!_mayHaveMuch)
        {
            return SmallPiece;
        }

        if (Buffer(CopiesOfPiece * LargePiece, Urgency.Luxury))
        {
            return LargePiece;
        }

        return Buffer(CopiesOfPiece * MediumPiece, Urgency.Spare) ? MediumPiece : SmallPiece;
    }

    /// <summary>Changes the size of this transfer's buffers, if there is room.</summary>
    private bool Buffer(int bytes, double urgency = Urgency.Spare)
    {
        if (bytes != _buffered && !lease.TryBuffer(bytes - _buffered, urgency))
        {
            return false;
        }

        _buffered = bytes;
        return true;
    }
}

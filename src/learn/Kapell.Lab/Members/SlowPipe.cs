using System.Threading.Channels;

namespace Kapell.Lab.Members;

/// <summary>Copies bytes from one stream to another, delaying each chunk. The delay may change at any time.</summary>
internal static class SlowPipe
{
    private const int PieceBytes = 32 << 10;
    private const int PiecesMax = 256; // At most 8 MB in flight; beyond that the sender gets back-pressure.

    /// <summary>Copies until the source ends and all its bytes are delivered.</summary>
    /// <param name="first">Bytes already read from the source, which are sent first.</param>
    public static async Task CarryAsync(Stream from, Stream to, byte[] first, Func<TimeSpan> delay, TimeProvider time,
        CancellationToken cancellation)
    {
        Channel<(long Read, TimeSpan Delay, byte[] Bytes)> waiting = Channel.CreateBounded<(long, TimeSpan, byte[])>(PiecesMax);
        Task writing = WriteAsync(waiting.Reader, to, time, cancellation);
        try
        {
            if (first.Length > 0)
            {
                await waiting.Writer.WriteAsync((time.GetTimestamp(), delay(), first), cancellation);
            }

            byte[] buffer = new byte[PieceBytes];
            while (await from.ReadAsync(buffer, cancellation) is int read and > 0)
            {
                await waiting.Writer.WriteAsync((time.GetTimestamp(), delay(), buffer[..read]), cancellation);
            }
        }
        finally
        {
            waiting.Writer.Complete();
        }

        await writing;
    }

    private static async Task WriteAsync(ChannelReader<(long Read, TimeSpan Delay, byte[] Bytes)> waiting, Stream to, TimeProvider time,
        CancellationToken cancellation)
    {
        await foreach ((long read, TimeSpan delay, byte[] bytes) in waiting.ReadAllAsync(cancellation))
        {
            // Chunks stay in order, even if a later chunk has a shorter delay. Timers follow a coarse clock, and may fire early.
            while (delay > TimeSpan.Zero && delay - time.GetElapsedTime(read) is var rest && rest > TimeSpan.Zero)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(Math.Ceiling(rest.TotalMilliseconds)), time, cancellation);
            }

            await to.WriteAsync(bytes, cancellation);
        }
    }
}

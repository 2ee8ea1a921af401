using System.Buffers;
using System.Net.Sockets;

namespace Kapell.Transport.Relays;

/// <summary>One side of a relay.</summary>
internal readonly record struct RelayEnd(Stream Input, Stream Output)
{
    /// <summary>Ends the output and leaves the input open. Set it for a stream that is no socket, such as TLS.</summary>
    public Func<Task>? HalfClose { get; init; } = Output is NetworkStream socket ? () => EndSending(socket) : null;

    public static implicit operator RelayEnd(Stream connection) => new(connection, connection);

    private static Task EndSending(NetworkStream connection)
    {
        connection.Socket.Shutdown(SocketShutdown.Send);
        return Task.CompletedTask;
    }
}

/// <summary>Copies bytes in both directions between two connections. An idle relay holds no buffer.</summary>
internal static class ByteRelay
{
    private const int BufferBytes = 64 << 10;

    /// <summary>
    /// Relays until both directions have ended or one has failed. A half-close is passed on through
    /// <see cref="RelayEnd.HalfClose"/>; without that it ends the relay. The caller closes the connections.
    /// </summary>
    /// <param name="halfClosedMax">How long the other direction may go on after a half-close; may be infinite.</param>
    /// <returns>True if both senders have finished, false if the relay cut one off or a connection broke.</returns>
    public static async Task<bool> RunAsync(RelayEnd front, RelayEnd back, TimeSpan halfClosedMax, TimeProvider time,
        CancellationToken cancellation)
    {
        using CancellationTokenSource late = new(Timeout.InfiniteTimeSpan, time);
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        Task<bool> up = TryCopyAsync(front.Input, back, ending.Token);
        Task<bool> down = TryCopyAsync(back.Input, front, ending.Token);
        Task<bool> first = await Task.WhenAny(up, down);
        RelayEnd receiver = first == up ? back : front;
        bool isHalfClosed = first.IsCompletedSuccessfully && await first && receiver.HalfClose is not null;
        if (isHalfClosed && halfClosedMax != TimeSpan.Zero)
        {
            late.CancelAfter(halfClosedMax);
        }
        else
        {
            await ending.CancelAsync();
        }

        return await Task.WhenAll(up, down) is [true, true];
    }

    /// <summary>Copies one direction to its end. Each piece is flushed, so that a watch or a followed log is not delayed.</summary>
    public static async Task CopyAsync(Stream from, Stream to, CancellationToken cancellation)
    {
        while (true)
        {
            _ = await from.ReadAsync(Memory<byte>.Empty, cancellation); // waits for bytes without a buffer
            byte[] buffer = ArrayPool<byte>.Shared.Rent(BufferBytes);
            try
            {
                int count = await from.ReadAsync(buffer, cancellation);
                if (count == 0)
                {
                    return;
                }

                await to.WriteAsync(buffer.AsMemory(0, count), cancellation);
                await to.FlushAsync(cancellation);
            }
            finally
            {
                ArrayPool<byte>.Shared.Return(buffer);
            }
        }
    }

    private static async Task<bool> TryCopyAsync(Stream from, RelayEnd to, CancellationToken cancellation)
    {
        try
        {
            await CopyAsync(from, to.Output, cancellation);
            if (to.HalfClose is { } halfClose)
            {
                await halfClose().WaitAsync(cancellation);
            }

            return true;
        }
        catch (Exception e) when (e is IOException or SocketException or OperationCanceledException or InvalidOperationException)
        {
            return false; // a disposed stream and a completed pipe throw InvalidOperationException
        }
    }
}

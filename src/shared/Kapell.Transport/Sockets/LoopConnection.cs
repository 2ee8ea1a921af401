using System.Buffers;
using System.IO.Pipelines;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Transport.Http2;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Transport.Sockets;

/// <summary>
/// An HTTP/2 connection without TLS. A <see cref="SocketLoop"/> reads it, and any thread writes to it. Kestrel counts it among its
/// connections, but sees none of its bytes.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class LoopConnection : ConnectionContext, IHttp2Transport, ILoopSocket
{
    // Reads from one connection before the loop serves the others.
    private const int ReadsMax = 4;

    private readonly SocketLoop _loop;
    private readonly Action<LoopConnection, bool?> _decided;
    private readonly CancellationTokenSource _closed = new();
    private readonly TaskCompletionSource _over = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _gone = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private IByteConsumer? _taker;
    private byte[] _rest = []; // The bytes of an incomplete frame; rented from the array pool unless empty.
    private int _restBytes;
    private int _key;
    private bool _isWatched;
    private bool _isDecided;
    private bool _isOver;
    private bool _hasHungUp; // End of stream follows the readable bytes; edge-triggered epoll will not report it again.
    private volatile ConnectionAbortedException? _aborted;
    private bool _roomSeen;
    private TaskCompletionSource? _room;
    private int _isDisposed;
    private string? _id;

    /// <param name="decided">
    /// Called once, on the loop's thread: true for cleartext HTTP/2, false for another protocol, null if the connection closed first. This
    /// object is usable only after true.
    /// </param>
    /// <exception cref="SocketException">The socket is already closed.</exception>
    public LoopConnection(Socket socket, SocketLoop loop, Action<LoopConnection, bool?> decided)
    {
        (Socket, _loop, _decided) = (socket, loop, decided);
        LocalEndPoint = socket.LocalEndPoint;
        RemoteEndPoint = socket.RemoteEndPoint;
        ConnectionClosed = _closed.Token;
    }

    public Socket Socket { get; }

    public override string ConnectionId
    {
        get => _id ??= Guid.NewGuid().ToString("N");
        set => _id = value;
    }

    public override IFeatureCollection Features { get; } = new FeatureCollection();

    public override IDictionary<object, object?> Items { get; set; } = new ConnectionItems();

    public override IDuplexPipe Transport
    {
        get => throw new InvalidOperationException("this connection has no pipe; use ReadAsync");
        set => throw new InvalidOperationException("this connection has no pipe; use ReadAsync");
    }

    /// <summary>Registers the socket with the loop's epoll instance.</summary>
    public void Begin() => _loop.Ask(() =>
    {
        try
        {
            _key = _loop.Add(this, Socket.SafeHandle);
            _isWatched = true;
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            Undecided();
            return;
        }

        // Bytes that arrived before the registration raise no event.
        Decide();
    });

    /// <summary>Closes the connection if its protocol is still unknown.</summary>
    public void EndUnlessDecided() => _loop.Ask(Undecided);

    public Task ReadAsync(IByteConsumer taker)
    {
        _loop.Ask(() =>
        {
            _taker = taker;
            Read();
        });
        return _over.Task;
    }

    public void Wake() => _loop.Ask(() =>
    {
        if (_taker is not null && !_isOver)
        {
            Give(0, isWake: true);
        }
    });

    public void Happened(uint events)
    {
        if ((events & (Native.Out | Native.Error | Native.HangUp)) != 0)
        {
            RoomSeen();
        }

        _hasHungUp |= (events & (Native.Error | Native.HangUp | Native.ReadHangUp)) != 0;
        if ((events & Native.In) == 0 && !_hasHungUp)
        {
            return;
        }

        if (!_isDecided)
        {
            Decide();
        }
        else if (_taker is not null)
        {
            Read();
        }
        else if (_hasHungUp)
        {
            // The client hung up before reading began; just signal the close.
            TellClosed();
        }
    }

    public ValueTask<bool> SendAsync(ReadOnlyMemory<byte> bytes)
    {
        Volatile.Write(ref _roomSeen, false);
        int sent = Send(bytes.Span);
        return sent == bytes.Length ? ValueTask.FromResult(true) : SendRestAsync(bytes[sent..]);
    }

    public override void Abort(ConnectionAbortedException abortReason)
    {
        _aborted ??= abortReason;

        // shutdown(2) raises an event for the loop, which wakes the writers that wait for buffer space.
        try
        {
            Native.Shutdown(Socket.SafeHandle);
        }
        catch (ObjectDisposedException)
        {
            // The socket is already closed.
        }

        _loop.Ask(() => End(abortReason));
    }

    public override void Abort() => Abort(new ConnectionAbortedException("the connection was ended by the server"));

    public override async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _isDisposed, 1) == 0)
        {
            _loop.Ask(() =>
            {
                End(null);
                Unwatch();
                Native.Shutdown(Socket.SafeHandle);
                Socket.Dispose();
                RoomSeen();
                GiveBackRest();
                _gone.SetResult();
            });
        }

        await _gone.Task;
        await base.DisposeAsync();
    }

    /// <summary>Removes the socket from epoll without closing it. Runs on the loop's thread.</summary>
    private void Unwatch()
    {
        if (_isWatched)
        {
            _isWatched = false;
            _loop.Remove(_key, Socket.SafeHandle);
        }
    }

    private void Decide()
    {
        Span<byte> first = stackalloc byte[FirstBytes.Count];
        int count = Native.Receive(Socket.SafeHandle, first, peeks: true);
        if (count < 0 && Marshal.GetLastPInvokeError() is Native.Again or Native.Interrupted)
        {
            return;
        }

        if (count <= 0)
        {
            Undecided();
            return;
        }

        if (FirstBytes.AreHttp2(first[..count]) is not { } isHttp2)
        {
            return;
        }

        _isDecided = true;
        if (!isHttp2)
        {
            Unwatch();
        }

        _decided(this, isHttp2);
    }

    private void Undecided()
    {
        if (!_isDecided)
        {
            _isDecided = true;
            Unwatch();
            Socket.Dispose();
            _decided(this, null);
        }
    }

    private void Read()
    {
        for (int reads = 0; reads < ReadsMax && !_isOver; reads++)
        {
            Span<byte> into = _loop.Buffer.Span;
            _rest.AsSpan(0, _restBytes).CopyTo(into);
            into = into[_restBytes..];
            int count = Native.Receive(Socket.SafeHandle, into);
            if (count <= 0)
            {
                int error = count < 0 ? Marshal.GetLastPInvokeError() : 0;
                if (error == Native.Interrupted)
                {
                    continue;
                }

                if (error != Native.Again)
                {
                    End(error == 0 ? null : new IOException(Marshal.GetPInvokeErrorMessage(error)));
                }

                return;
            }

            Give(count, isWake: false);
            if (count < into.Length && !_hasHungUp)
            {
                // A short read means that the socket is drained; new data raises a new event (epoll(7)).
                return;
            }
        }

        if (!_isOver)
        {
            _loop.Ask(Read);
        }
    }

    /// <summary>Passes the leftover and the new bytes to the taker.</summary>
    /// <param name="count">The number of new bytes in the loop's buffer, after the leftover.</param>
    private void Give(int count, bool isWake)
    {
        if (isWake)
        {
            _rest.AsSpan(0, _restBytes).CopyTo(_loop.Buffer.Span);
        }

        ReadOnlySequence<byte> bytes = new(_loop.Buffer[..(_restBytes + count)]);
        try
        {
            if (!_taker!.Take(ref bytes, isWake))
            {
                End(null);
            }
        }
#pragma warning disable CA1031 // The error must fail only this connection, not the others on this thread.
        catch (Exception e)
#pragma warning restore CA1031
        {
            End(e);
        }

        // Drop the leftover of a closed connection: it will never be consumed, and it may fill the whole buffer.
        Keep(_isOver ? default : bytes);
    }

    private void Keep(ReadOnlySequence<byte> rest)
    {
        Check.That(rest.Length < _loop.Buffer.Length, "the taker leaves no more than a frame");
        int length = (int)rest.Length;
        if (_rest.Length < length || length == 0)
        {
            GiveBackRest();
            _rest = length > 0 ? ArrayPool<byte>.Shared.Rent(length) : [];
        }

        rest.CopyTo(_rest);
        _restBytes = length;
    }

    private void GiveBackRest()
    {
        if (_rest.Length > 0)
        {
            ArrayPool<byte>.Shared.Return(_rest);
        }

        (_rest, _restBytes) = ([], 0);
    }

    private void End(Exception? trouble)
    {
        if (_isOver)
        {
            return;
        }

        _isOver = true;
        trouble ??= _aborted;
        if (trouble is null)
        {
            _over.TrySetResult();
        }
        else
        {
            _over.TrySetException(trouble);
            _ = _over.Task.Exception; // Marks the exception as observed, in case the task is never awaited.
        }

        TellClosed();
    }

    // Cancel on the thread pool, because the token's callbacks could block the loop.
    private void TellClosed() => ThreadPool.UnsafeQueueUserWorkItem(static closed => closed.Cancel(), _closed, preferLocal: false);

    private int Send(ReadOnlySpan<byte> bytes)
    {
        int sent = 0;
        while (sent < bytes.Length)
        {
            int count = Native.Send(Socket.SafeHandle, bytes[sent..]);
            if (count >= 0)
            {
                sent += count;
                continue;
            }

            int error = Marshal.GetLastPInvokeError();
            if (error == Native.Again)
            {
                break;
            }

            if (error != Native.Interrupted)
            {
                throw new IOException(Marshal.GetPInvokeErrorMessage(error));
            }
        }

        return sent;
    }

    private async ValueTask<bool> SendRestAsync(ReadOnlyMemory<byte> bytes)
    {
        while (bytes.Length > 0)
        {
            await RoomAsync();
            Volatile.Write(ref _roomSeen, false);
            bytes = bytes[Send(bytes.Span)..];
        }

        return true;
    }

    // The socket may become writable between EAGAIN and this call. Both sides write their field before reading the other's, so no wakeup is
    // lost.
    private Task RoomAsync()
    {
        TaskCompletionSource room = new(TaskCreationOptions.RunContinuationsAsynchronously);
        Interlocked.Exchange(ref _room, room);
        if (Volatile.Read(ref _roomSeen))
        {
            Interlocked.Exchange(ref _room, null)?.TrySetResult();
        }

        return room.Task;
    }

    private void RoomSeen()
    {
        Volatile.Write(ref _roomSeen, true);
        Interlocked.MemoryBarrier();
        if (Volatile.Read(ref _room) is not null)
        {
            Interlocked.Exchange(ref _room, null)?.TrySetResult();
        }
    }
}

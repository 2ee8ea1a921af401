using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Transport.Sockets;
using Microsoft.AspNetCore.Connections;

namespace Kapell.Transport.Polling;

/// <summary>
/// A TCP connection for one reader and one writer, who continue on their poller's thread after waiting. It asks the kernel for
/// bytes only when epoll has announced some. Only the asynchronous methods work.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class PolledStream : Stream, ILoopSocket
{
    private const int ReadsInARowMax = 16, DrainsMax = 128, DrainBytes = 16 << 10;
    private readonly Socket _socket;
    private readonly ISocketPoller _loop;
    private readonly Readiness _readable = new(), _writable = new(), _batchEnd = new();
    private Action? _closed;
    private volatile bool _hasHungUp, _isAborted; // Edge-triggered epoll reports a hang-up once, so nobody may wait after it.
    private volatile bool _refusesWrites;
    private bool _mayHaveBytes, _resets;
    private int _readsInARow, _isDisposed;
    private int? _key;

    /// <param name="closed">Called once, on the thread pool, when either side has ended the connection.</param>
    public PolledStream(Socket socket, ISocketPoller loop, Action? closed = null)
    {
        (_socket, _loop, _closed) = (socket, loop, closed);
        loop.Ask(() =>
        {
            try
            {
                _key = loop.Add(this, socket.SafeHandle);
            }
            catch (IOException)
            {
                Abort();
            }
        });
    }

    public override bool CanRead => true;

    public override bool CanWrite => true;

    public override bool CanSeek => false;

    public override long Length => throw new NotSupportedException();

    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        while (true)
        {
            if (!_mayHaveBytes && !_hasHungUp)
            {
                using CancellationTokenRegistration _ = _readable.SetBy(cancellationToken);
                ValueTask announced = _readable.WaitAsync();
                _readsInARow = announced.IsCompleted ? _readsInARow : 0;
                await announced;
                _mayHaveBytes = true;
            }

            if (++_readsInARow == ReadsInARowMax)
            {
                _readsInARow = 0;
                await PolledSockets.LeaveLoop(); // A peer that never pauses must not keep the loop from the others.
            }

            ThrowIfEnded(cancellationToken);
            if (buffer.IsEmpty)
            {
                return 0;
            }

            // A short read has drained the socket, and new bytes raise a new event (epoll(7)).
            int count = Checked(Native.Receive(_socket.SafeHandle, buffer.Span));
            _mayHaveBytes = count == buffer.Length;
            if (count >= 0)
            {
                return count;
            }
        }
    }

    public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        // Sends in a burst wake their receivers less often, and find the kernel's code in the processor's cache.
        if (WorkBatch.TakesFlush(_batchEnd))
        {
            await _batchEnd.WaitAsync();
        }

        while (!buffer.IsEmpty)
        {
            ThrowIfEnded(cancellationToken);
            if (_refusesWrites)
            {
                throw new ConnectionResetException("the peer has closed the connection");
            }

            int count = Checked(Native.Send(_socket.SafeHandle, buffer.Span));
            buffer = buffer[Math.Max(0, count)..];
            if (count < 0)
            {
                await WaitForRoomAsync(cancellationToken);
            }
        }
    }

    /// <summary>True if the connection is open and has nothing to read.</summary>
    public bool IsSilent()
    {
        try
        {
            return !_hasHungUp && Native.Receive(_socket.SafeHandle, stackalloc byte[1], peeks: true) < 0;
        }
        catch (ObjectDisposedException)
        {
            return false;
        }
    }

    /// <summary>Waits until the socket becomes writable, or has failed.</summary>
    public async ValueTask WaitForRoomAsync(CancellationToken cancellation)
    {
        using CancellationTokenRegistration _ = _writable.SetBy(cancellation);
        await _writable.WaitAsync();
        ThrowIfEnded(cancellation);
    }

    public void Happened(uint events)
    {
        bool hangsUp = (events & (Native.Error | Native.HangUp | Native.ReadHangUp)) != 0;
        if (hangsUp)
        {
            _hasHungUp = true;
        }

        if (hangsUp || (events & Native.Out) != 0)
        {
            _writable.Set();
        }

        if (hangsUp || (events & Native.In) != 0)
        {
            _readable.Set();
        }

        if (hangsUp)
        {
            TellClosed();
        }
    }

    /// <summary>Ends the connection after the bytes already sent. Reads and writes fail from now on.</summary>
    public void Abort() => Dispose();

    /// <summary>Ends the connection so that the peer sees an error. To a client of HTTP/1.0, an orderly end means a whole body.</summary>
    public void Reset()
    {
        _resets |= !_hasHungUp;
        Dispose();
    }

    /// <summary>If the peer has hung up, fails all writes. What it sent before can still be read, and no read waits.</summary>
    public bool TryEndWrites()
    {
        if (_hasHungUp)
        {
            _refusesWrites = true;
            _writable.SetSoon();
        }

        return _refusesWrites;
    }

    public override Task<int> ReadAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        ReadAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    public override Task WriteAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        WriteAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public override void Flush()
    {
        // Nothing is buffered.
    }

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        if (Interlocked.Exchange(ref _isDisposed, 1) == 0)
        {
            (_isAborted, _hasHungUp) = (true, true);
            _loop.Ask(CloseSocket);
            _readable.SetSoon();
            _writable.SetSoon();
            TellClosed();
        }

        base.Dispose(disposing);
    }

    /// <returns>The count; negative if the call would block.</returns>
    private static int Checked(int count) => count >= 0 || Marshal.GetLastPInvokeError() == Native.Again ? count
        : throw new ConnectionResetException(Marshal.GetLastPInvokeErrorMessage());

    private void ThrowIfEnded(CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        if (_isAborted)
        {
            throw new ConnectionResetException("this side has closed the connection");
        }
    }

    private void CloseSocket()
    {
        if (_key is { } key)
        {
            _loop.Remove(key, _socket.SafeHandle);
        }

        if (_resets)
        {
            _socket.Close(timeout: 0);
            return;
        }

        // Closing with unread bytes sends a reset, which would discard the end of the answer.
        int drains = 0;
        Span<byte> unread = stackalloc byte[DrainBytes];
        while (drains < DrainsMax && Native.Receive(_socket.SafeHandle, unread) == DrainBytes)
        {
            drains++;
        }

        Native.Shutdown(_socket.SafeHandle);
        _socket.Dispose();
    }

    private void TellClosed()
    {
        if (Interlocked.Exchange(ref _closed, null) is { } closed)
        {
            ThreadPool.UnsafeQueueUserWorkItem(static tell => tell(), closed, preferLocal: false);
        }
    }
}

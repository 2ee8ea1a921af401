using System.Buffers;
using System.Buffers.Binary;
using Grpc.Core;

namespace Kapell.Bench.Light;

/// <summary>One gRPC call on a connection. The connection's read loop delivers the responses and runs continuations inline.</summary>
internal abstract class LightCall(string path)
{
    private const int PrefixBytes = 5;
    private readonly ArrayBufferWriter<byte> _partial = new(); // The start of a message that has not fully arrived.
    private int _wanted;

    /// <summary>The HTTP/2 path of the gRPC method, such as <c>/etcdserverpb.KV/Put</c>.</summary>
    public string Path => path;

    /// <summary>The HTTP/2 stream ID. The connection assigns it under its lock when the first message is sent.</summary>
    public int Stream { get; set; }

    /// <summary>
    /// Consumes the payload of a DATA frame, usually one whole message. A message that spans several frames is copied only once.
    /// </summary>
    public void Data(ReadOnlySpan<byte> piece)
    {
        while (_partial.WrittenCount > 0 && piece.Length > 0)
        {
            ReadOnlySpan<byte> more = piece[..Math.Min(piece.Length, _wanted - _partial.WrittenCount)];
            _partial.Write(more);
            piece = piece[more.Length..];
            if (_partial.WrittenCount < _wanted)
            {
                return;
            }

            _wanted = PrefixBytes + LengthOf(_partial.WrittenSpan);
            if (_partial.WrittenCount == _wanted)
            {
                Message(_partial.WrittenSpan[PrefixBytes..]);
                _partial.ResetWrittenCount();
            }
        }

        while (piece.Length >= PrefixBytes && LengthOf(piece) is var length && piece.Length - PrefixBytes >= length)
        {
            Message(piece.Slice(PrefixBytes, length));
            piece = piece[(PrefixBytes + length)..];
        }

        if (piece.Length > 0)
        {
            _wanted = piece.Length < PrefixBytes ? PrefixBytes : PrefixBytes + LengthOf(piece);
            _partial.Write(piece);
        }
    }

    /// <summary>Completes the call with its final gRPC status.</summary>
    public abstract void End(Status status);

    protected abstract void Message(ReadOnlySpan<byte> payload);

    private static int LengthOf(ReadOnlySpan<byte> message) => BinaryPrimitives.ReadInt32BigEndian(message[1..]);
}

/// <summary>A unary gRPC call: one request and one response.</summary>
internal sealed class LightUnaryCall<TResponse>(string path, Marshaller<TResponse> marshaller) : LightCall(path)
    where TResponse : class
{
    // Continuations run synchronously on the thread that reads the socket.
    private readonly TaskCompletionSource<TResponse> _done = new();
    private TResponse? _answer;
    private Status _status;

    public Task<TResponse> Answer => _done.Task;

    public Status Status => _status;

    public override void End(Status status)
    {
        _status = status;
        if (status.StatusCode == StatusCode.OK && _answer is { } answer)
        {
            _done.TrySetResult(answer);
        }
        else
        {
            _done.TrySetException(new RpcException(
                status.StatusCode == StatusCode.OK ? new Status(StatusCode.Internal, "no answer") : status));
        }
    }

    protected override void Message(ReadOnlySpan<byte> payload) => _answer = LightMessage.Read(marshaller, payload);
}

/// <summary>A bidirectional streaming gRPC call. Supports one reader at a time.</summary>
internal sealed class LightStreamCall<TRequest, TResponse>(LightConnection connection, Method<TRequest, TResponse> method)
    : LightCall(method.FullName), IClientStreamWriter<TRequest>, IAsyncStreamReader<TResponse>
    where TRequest : class
    where TResponse : class
{
    private readonly Queue<TResponse> _come = new(); // Unread responses. Also the lock for the fields below.
    private TaskCompletionSource<bool>? _waiting;
    private Status? _ended;

    public TResponse Current { get; private set; } = null!;

    public WriteOptions? WriteOptions { get; set; }

    public Status Status => _ended ?? throw new InvalidOperationException("the call has not ended yet");

    public Task WriteAsync(TRequest message) => WriteAsync(message, CancellationToken.None);

    public Task WriteAsync(TRequest message, CancellationToken cancellationToken)
    {
        connection.Send(this, LightMessage.Write(method.RequestMarshaller, message), ends: false, cancellationToken);
        return Task.CompletedTask;
    }

    public Task CompleteAsync()
    {
        connection.Send(this, default, ends: true, CancellationToken.None);
        return Task.CompletedTask;
    }

    public Task<bool> MoveNext(CancellationToken cancellationToken)
    {
        lock (_come)
        {
            if (_come.TryDequeue(out TResponse? next))
            {
                Current = next;
                return Task.FromResult(true);
            }

            if (_ended is { } ended)
            {
                return ended.StatusCode == StatusCode.OK ? Task.FromResult(false) : Task.FromException<bool>(new RpcException(ended));
            }

            _waiting = new TaskCompletionSource<bool>();
            return _waiting.Task;
        }
    }

    public override void End(Status status)
    {
        TaskCompletionSource<bool>? waiting;
        lock (_come)
        {
            _ended ??= status;
            (waiting, _waiting) = (_waiting, null);
        }

        if (status.StatusCode == StatusCode.OK)
        {
            waiting?.TrySetResult(false);
        }
        else
        {
            waiting?.TrySetException(new RpcException(status));
        }
    }

    protected override void Message(ReadOnlySpan<byte> payload)
    {
        TResponse message = LightMessage.Read(method.ResponseMarshaller, payload);
        TaskCompletionSource<bool>? waiting;
        lock (_come)
        {
            (waiting, _waiting) = (_waiting, null);
            if (waiting is null)
            {
                _come.Enqueue(message);
                return;
            }

            Current = message;
        }

        waiting.TrySetResult(true);
    }
}

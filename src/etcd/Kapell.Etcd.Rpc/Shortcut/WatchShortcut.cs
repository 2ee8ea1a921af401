using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Rpc.Shortcut;

/// <summary>
/// One Watch call. Its first request decides whether it runs on a <see cref="ShortcutConnection"/> or through the gRPC library. The token
/// of the call's options cancels reads and writes; their own tokens are only passed to the library.
/// </summary>
/// <param name="open">Returns the shortcut connection; null if it is not open.</param>
/// <param name="library">Starts the call in the library.</param>
internal sealed class WatchShortcut(
    string path, CallOptions options, Func<Task<ShortcutConnection?>> open,
    Func<AsyncDuplexStreamingCall<WatchRequest, WatchResponse>> library)
    : IClientStreamWriter<WatchRequest>, IAsyncStreamReader<WatchResponse>, IDisposable
{
    private readonly StreamingCall _call = new();
    private ShortcutConnection? _connection;
    private AsyncDuplexStreamingCall<WatchRequest, WatchResponse>? _other;
    private CancellationTokenRegistration _cancelled;
    private volatile bool _isDisposed;

    public WriteOptions? WriteOptions { get; set; }

    public WatchResponse Current { get; private set; } = new();

    public Task WriteAsync(WatchRequest message) => WriteAsync(message, CancellationToken.None);

    public async Task WriteAsync(WatchRequest message, CancellationToken cancellationToken)
    {
        if (_connection is null && _other is null)
        {
            await BeginAsync();
        }

        _connection?.Send(_call, message);
        await (_other?.RequestStream.WriteAsync(message, cancellationToken) ?? Task.CompletedTask);
    }

    public Task CompleteAsync() => throw new NotSupportedException("a watch ends by cancellation");

    public async Task<bool> MoveNext(CancellationToken cancellationToken)
    {
        if (_other is not null)
        {
            bool hasNext = await _other.ResponseStream.MoveNext(cancellationToken);
            Current = hasNext ? _other.ResponseStream.Current : Current;
            return hasNext;
        }

        using CancellationTokenRegistration cancelled =
            cancellationToken.UnsafeRegister(static self => ((WatchShortcut)self!).Dispose(), this);
        if (await _connection!.ReadAsync(_call) is not { } message)
        {
            return false;
        }

        try
        {
            Current = WatchResponse.Parser.ParseFrom(message);
            return true;
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new RpcException(new Status(StatusCode.Internal, "the watch's answer is malformed: " + e.Message));
        }
    }

    public void Dispose()
    {
        _isDisposed = true;
        Interlocked.MemoryBarrier(); // either this call sees what BeginAsync has started, or that one sees the flag
        _cancelled.Dispose();
        _connection?.Cancel(_call);
        _other?.Dispose();
    }

    private async Task BeginAsync()
    {
        if (await open() is { } connection && connection.TryOpen(_call, path, options.Headers ?? []))
        {
            _connection = connection;
            _cancelled = options.CancellationToken.UnsafeRegister(_ => connection.Cancel(_call), null);
        }
        else
        {
            _other = library();
        }

        Interlocked.MemoryBarrier();
        if (_isDisposed)
        {
            Dispose();
        }
    }
}

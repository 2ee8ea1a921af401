using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Core.Interceptors;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Transport.Polling;

namespace Kapell.Etcd.Rpc.Shortcut;

/// <summary>
/// Sends etcd's Range, Txn and Watch through a <see cref="ShortcutConnection"/>, at a fraction of the gRPC library's cost. Each call that
/// the connection does not take goes to the library, so the library alone explains an unreachable member.
/// </summary>
/// <param name="time">The real time, which tells a dead connection.</param>
internal sealed class GrpcShortcut(Uri member, SslClientAuthenticationOptions tls, TimeProvider time) : Interceptor, IDisposable
{
    private static readonly TimeSpan ConnectMax = TimeSpan.FromSeconds(5), ReconnectAfter = TimeSpan.FromSeconds(1);

    /// <summary>How long a new watch waits for the connection. Other calls never wait for it.</summary>
    private static readonly TimeSpan WatchPatience = TimeSpan.FromSeconds(1);
    private readonly CancellationTokenSource _disposed = new();
    private readonly PolledSockets _sockets = new(time, isShared: true);
    private readonly Lock _gate = new(); // guards writes to the fields below
    private volatile Task<ShortcutConnection?>? _opening;
    private long _triedAt;

    public override AsyncUnaryCall<TResponse> AsyncUnaryCall<TRequest, TResponse>(
        TRequest request, ClientInterceptorContext<TRequest, TResponse> context,
        AsyncUnaryCallContinuation<TRequest, TResponse> continuation)
    {
        MessageParser? parser = request switch { RangeRequest => RangeResponse.Parser, TxnRequest => TxnResponse.Parser, _ => null };
        async Task<TResponse> CallAsync()
        {
            if (_opening is { IsCompletedSuccessfully: true, Result: { } open }
                && await open.CallAsync(context.Method.FullName, (IMessage)request, context.Options.CancellationToken) is { } answer)
            {
                return (TResponse)parser.ParseFrom(answer);
            }

            TResponse response = await continuation(request, context);
            _ = Open(ReconnectAfter);
            return response;
        }

        return parser is null || context.Options is not { Headers: null, Deadline: null } ? continuation(request, context)
            : new AsyncUnaryCall<TResponse>(CallAsync(), Unsupported<Task<Metadata>>, Unsupported<Status>, Unsupported<Metadata>,
                static _ => { }, this);
    }

    public override AsyncDuplexStreamingCall<TRequest, TResponse> AsyncDuplexStreamingCall<TRequest, TResponse>(
        ClientInterceptorContext<TRequest, TResponse> context, AsyncDuplexStreamingCallContinuation<TRequest, TResponse> continuation)
    {
        if (context.Method is not Method<WatchRequest, WatchResponse> || context.Options.Deadline is not null)
        {
            return continuation(context);
        }

        WatchShortcut watch = new(context.Method.FullName, context.Options, OpenForWatchAsync,
            () => (AsyncDuplexStreamingCall<WatchRequest, WatchResponse>)(object)continuation(context));
        return new((IClientStreamWriter<TRequest>)(object)watch, (IAsyncStreamReader<TResponse>)(object)watch, Unsupported<Task<Metadata>>,
            Unsupported<Status>, Unsupported<Metadata>, static w => ((WatchShortcut)w).Dispose(), watch);
    }

    public void Dispose()
    {
        _disposed.Cancel();
        _sockets.Dispose();
    }

    private static T Unsupported<T>(object state) => throw new NotSupportedException("the shortcut gives only a call's response or error");

    private async Task<ShortcutConnection?> OpenForWatchAsync()
    {
        Task<ShortcutConnection?> opening = Open(TimeSpan.Zero);
        await ((Task)opening).WaitAsync(WatchPatience, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return opening.IsCompleted ? await opening : null;
    }

    /// <summary>Connects, unless a connection is open or being opened, or the last attempt began within the pause.</summary>
    private Task<ShortcutConnection?> Open(TimeSpan pause)
    {
        lock (_gate)
        {
            if (_opening is null
                || (_opening is { IsCompleted: true, Result: null or { IsRetired: true } } && time.GetElapsedTime(_triedAt) >= pause))
            {
                TaskCompletionSource<ShortcutConnection?> opened = new(TaskCreationOptions.RunContinuationsAsynchronously);
                (_opening, _triedAt) = (opened.Task, time.GetTimestamp());
                ThreadPool.UnsafeQueueUserWorkItem(o => _ = ServeAsync(o), opened, preferLocal: false);
            }

            return _opening;
        }
    }

    private async Task ServeAsync(TaskCompletionSource<ShortcutConnection?> opened)
    {
        try
        {
            using CancellationTokenSource late = new(ConnectMax, time);
            await using Stream plain = await ConnectAsync(late.Token);
            using CancellationTokenRegistration closing = _disposed.Token.Register(plain.Dispose);
            using CancellationTokenRegistration silent = late.Token.Register(plain.Dispose);
            await using Stream stream = await SecureAsync(plain, late.Token);
            ShortcutConnection connection = new(stream, member, time);
            await connection.RunAsync(ready: () =>
            {
                silent.Unregister();
                opened.TrySetResult(connection);
            });
        }
        catch (Exception e) when (e is IOException or SocketException or AuthenticationException or OperationCanceledException
            or ObjectDisposedException)
        {
            // No call was sent. They go through the library, which reports a member that it cannot reach either.
        }
        finally
        {
            opened.TrySetResult(null);
        }
    }

    private async Task<Stream> ConnectAsync(CancellationToken cancellation)
    {
        SocketException refusal = new((int)SocketError.HostNotFound);
        foreach (IPAddress address in IPAddress.TryParse(member.IdnHost, out IPAddress? literal) ? [literal]
            : await Dns.GetHostAddressesAsync(member.IdnHost, cancellation))
        {
            try
            {
                IPEndPoint server = new(address, member.Port);
                return Platform.IsLinux ? await _sockets.ConnectAsync(server, cancellation) : await ConnectAsync(server, cancellation);
            }
            catch (SocketException e)
            {
                refusal = e;
            }
        }

        throw refusal;
    }

    private static async Task<Stream> ConnectAsync(IPEndPoint server, CancellationToken cancellation)
    {
        Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(server, cancellation);
            return new NetworkStream(socket, ownsSocket: true);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    private async Task<Stream> SecureAsync(Stream plain, CancellationToken cancellation)
    {
        if (member.Scheme == Uri.UriSchemeHttp)
        {
            return plain;
        }

        (tls.TargetHost, tls.ApplicationProtocols) = (member.IdnHost, [SslApplicationProtocol.Http2]);
        SslStream secure = new(plain);
        await secure.AuthenticateAsClientAsync(tls, cancellation);
        return secure;
    }
}

using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Core.Interceptors;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Rpc.Shortcut;

/// <summary>
/// Sends etcd's Range and Txn through a <see cref="UnaryConnection"/>, at a fraction of the gRPC library's cost. Each call that the
/// connection does not take goes to the library, so the library alone connects for a caller, waits, and explains an unreachable member.
/// </summary>
internal sealed class UnaryShortcut(Uri member, SslClientAuthenticationOptions tls, TimeProvider time) : Interceptor, IDisposable
{
    private static readonly TimeSpan ConnectMax = TimeSpan.FromSeconds(5), ReconnectAfter = TimeSpan.FromSeconds(1);
    private readonly CancellationTokenSource _disposed = new();
    private volatile UnaryConnection? _connection;
    private int _isServing;

    public override AsyncUnaryCall<TResponse> AsyncUnaryCall<TRequest, TResponse>(
        TRequest request, ClientInterceptorContext<TRequest, TResponse> context,
        AsyncUnaryCallContinuation<TRequest, TResponse> continuation)
    {
        MessageParser? parser = request switch { RangeRequest => RangeResponse.Parser, TxnRequest => TxnResponse.Parser, _ => null };
        async Task<TResponse> CallAsync()
        {
            if (_connection is { } open
                && await open.CallAsync(context.Method.FullName, (IMessage)request, context.Options.CancellationToken) is { } answer)
            {
                return (TResponse)parser.ParseFrom(answer);
            }

            TResponse response = await continuation(request, context);
            _ = Interlocked.Exchange(ref _isServing, 1) == 0 ? ServeAsync() : null;
            return response;
        }

        return parser is null || context.Options is not { Headers: null, Deadline: null } ? continuation(request, context)
            : new AsyncUnaryCall<TResponse>(CallAsync(), Unsupported<Task<Metadata>>, Unsupported<Status>, Unsupported<Metadata>,
                static _ => { }, this);
    }

    public void Dispose() => _disposed.Cancel();

    private static T Unsupported<T>(object state) => throw new NotSupportedException("the shortcut gives only a call's response or error");

    private async Task ServeAsync()
    {
        try
        {
            using Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            using CancellationTokenRegistration closing = _disposed.Token.Register(socket.Dispose);
            await using Stream stream = await ConnectAsync(socket);
            await (_connection = new UnaryConnection(stream, member, time)).RunAsync();
        }
        catch (Exception e) when (e is IOException or SocketException or AuthenticationException or OperationCanceledException
            or ObjectDisposedException)
        {
            // No call was sent. They go through the library, which reports a member that it cannot reach either.
        }

        _connection = null;
        await Task.Delay(ReconnectAfter, time, _disposed.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Volatile.Write(ref _isServing, 0);
    }

    private async Task<Stream> ConnectAsync(Socket socket)
    {
        using CancellationTokenSource late = new(ConnectMax, time);
        await socket.ConnectAsync(member.IdnHost, member.Port, late.Token);
        NetworkStream plain = new(socket, ownsSocket: true);
        if (member.Scheme == Uri.UriSchemeHttp)
        {
            return plain;
        }

        (tls.TargetHost, tls.ApplicationProtocols) = (member.IdnHost, [SslApplicationProtocol.Http2]);
        SslStream secure = new(plain);
        await secure.AuthenticateAsClientAsync(tls, late.Token);
        return secure;
    }
}

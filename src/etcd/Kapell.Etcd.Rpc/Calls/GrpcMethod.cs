using System.Buffers;
using System.Runtime.CompilerServices;
using Grpc.Core;
using Kapell.Transport;
using Kapell.Transport.Http2;

namespace Kapell.Etcd.Rpc.Calls;

/// <summary>One method of a gRPC service; creates a <see cref="GrpcCall"/> for each request.</summary>
internal abstract class GrpcMethod(string fullName, MethodCount count)
{
    public MethodCount Count => count;

    /// <summary>The method's path, such as <c>/etcdserverpb.KV/Put</c>.</summary>
    public string FullName => fullName;

    public virtual bool IsStream => false;

    /// <summary>True if a call lasts until it is cancelled, like Watch and LeaseKeepAlive.</summary>
    public virtual bool IsEndless => false;

    /// <summary>True for client streams, Observe and Watch. The other server streams (Snapshot, RangeStream) end by themselves.</summary>
    public static bool NeverEnds(string name, bool clientStreams) => clientStreams || name is "Observe" or "Watch";

    public abstract GrpcCall Begin(GrpcServer server, IHttp2Responder responder, Http2Stream stream);
}

/// <summary>A unary gRPC method: one request, one response.</summary>
internal sealed class UnaryMethod<TRequest, TResponse>(
    Method<TRequest, TResponse> method, UnaryServerMethod<TRequest, TResponse> handler, CallCounter calls)
    : GrpcMethod(method.FullName, calls.Of(method.FullName, "unary"))
    where TRequest : class
    where TResponse : class
{
    public override GrpcCall Begin(GrpcServer server, IHttp2Responder responder, Http2Stream stream) =>
        new Call(this, server, responder, stream);

    private sealed class Call(UnaryMethod<TRequest, TResponse> owner, GrpcServer server, IHttp2Responder responder, Http2Stream stream)
        : GrpcCall(owner, server, responder, stream)
    {
        private bool _begun;
        private TaskAwaiter<TResponse> _running;

        protected override void Message(ReadOnlySequence<byte> payload)
        {
            if (_begun)
            {
                Fail(new Status(StatusCode.Internal, "a unary call carries one message"));
                return;
            }

            _begun = true;
            Run(GrpcPayload.Read(owner.Marshaller, payload));
        }

        protected override void Ended()
        {
            if (!_begun)
            {
                Fail(new Status(StatusCode.Internal, "the call carried no message"));
            }
        }

        // Uses the awaiter directly: this is the hot path, and an async method would add a second state machine to every call.
        private void Run(TRequest request)
        {
            try
            {
                _running = owner.Handler(request, this).GetAwaiter();
                if (!_running.IsCompleted)
                {
                    _running.UnsafeOnCompleted(Answer);
                    return;
                }
            }
            catch (Exception e)
            {
                Fail(e);
                return;
            }

            Answer();
        }

        private void Answer()
        {
            try
            {
                Finish(GrpcPayload.Write(owner.ResponseMarshaller, _running.GetResult()));
            }
            catch (Exception e)
            {
                Fail(e);
            }
        }
    }

    private Marshaller<TRequest> Marshaller => method.RequestMarshaller;

    private Marshaller<TResponse> ResponseMarshaller => method.ResponseMarshaller;

    private UnaryServerMethod<TRequest, TResponse> Handler => handler;
}

/// <summary>A client-, server- or bidirectional streaming method. The handler uses Grpc.Core's stream readers and writers.</summary>
internal sealed class StreamingMethod<TRequest, TResponse>(
    Method<TRequest, TResponse> method,
    Func<IAsyncStreamReader<TRequest>, IServerStreamWriter<TResponse>, ServerCallContext, Task<TResponse?>> handler,
    CallCounter calls)
    : GrpcMethod(method.FullName, calls.Of(method.FullName, KindOf(method.Type)))
    where TRequest : class
    where TResponse : class
{
    public override bool IsStream => true;

    public override bool IsEndless => NeverEnds(method.Name, method.Type is MethodType.DuplexStreaming or MethodType.ClientStreaming);

    public override GrpcCall Begin(GrpcServer server, IHttp2Responder responder, Http2Stream stream)
    {
        Call call = new(this, server, responder, stream);
        call.Start(here: method.Type is MethodType.DuplexStreaming or MethodType.ClientStreaming);
        return call;
    }

    private Method<TRequest, TResponse> Method => method;

    private static string KindOf(MethodType type) => type switch
    {
        MethodType.ClientStreaming => "client_stream",
        MethodType.ServerStreaming => "server_stream",
        _ => "bidi_stream",
    };

    private sealed class Call(StreamingMethod<TRequest, TResponse> owner, GrpcServer server, IHttp2Responder responder, Http2Stream stream)
        : GrpcCall(owner, server, responder, stream), IAsyncStreamReader<TRequest>, IServerStreamWriter<TResponse>, IDeferred
    {
        // Limit on queued request messages; no normal client pipelines this many.
        private const int WaitingMax = 16384;

        // Limit on queued request bytes; one message always fits. Without it a client that reads no responses could exhaust memory.
        private const long WaitingBytesMax = 4 << 20;

        private readonly Queue<(TRequest Request, long Bytes)> _waiting = new();
        private long _waitingBytes;
        private TaskCompletionSource? _reader;
        private TaskCompletionSource? _leaving; // The reader to wake at the end of the batch, after the client closed or aborted.
        private bool _ended;

        public TRequest Current { get; private set; } = null!;

        /// <summary>Starts the handler.</summary>
        /// <param name="here">
        /// True to start on the connection's reader thread; the handler must do little before it awaits a message.
        /// </param>
        public void Start(bool here) => _ = here ? RunAsync() : Task.Run(() => RunAsync());

        /// <summary>
        /// Waits for the next request message. The caller resumes on the thread that read it from the socket, inside that thread's batch:
        /// the work between two messages costs less than a thread switch.
        /// </summary>
        /// <returns>
        /// False at the end of the stream, also when the client has disconnected: throwing would cost more than a whole lease renewal.
        /// </returns>
        /// <exception cref="OperationCanceledException">
        /// A token other than the call's was passed, and that token or the call was cancelled.
        /// </exception>
        public async Task<bool> MoveNext(CancellationToken cancellationToken)
        {
            while (true)
            {
                Task come;
                lock (_waiting)
                {
                    if (_waiting.TryDequeue(out (TRequest Request, long Bytes) next))
                    {
                        Current = next.Request;
                        _waitingBytes -= next.Bytes;
                        return true;
                    }

                    if (_ended)
                    {
                        return false;
                    }

                    _reader = new TaskCompletionSource();
                    come = _reader.Task;
                }

                // The end of the call also completes this task, so the call's own token needs no registration.
                if (cancellationToken == CancellationToken)
                {
                    await come;
                    if (IsOver)
                    {
                        return false;
                    }
                }
                else
                {
                    await come.WaitAsync(cancellationToken);
                    CancellationToken.ThrowIfCancellationRequested();
                }
            }
        }

        public Task WriteAsync(TResponse message) => WriteAsync(message, CancellationToken.None);

        public async Task WriteAsync(TResponse message, CancellationToken cancellationToken)
        {
            cancellationToken.ThrowIfCancellationRequested();
            CancellationToken.ThrowIfCancellationRequested();
            if (!Send(GrpcPayload.Write(owner.Method.ResponseMarshaller, message)))
            {
                await RoomAsync().WaitAsync(CancellationToken);
            }
        }

        protected override void Message(ReadOnlySequence<byte> payload)
        {
            TRequest request = GrpcPayload.Read(owner.Method.RequestMarshaller, payload);
            TaskCompletionSource? reader;
            lock (_waiting)
            {
                if (_waiting.Count > 0 && (_waiting.Count >= WaitingMax || _waitingBytes + payload.Length > WaitingBytesMax))
                {
                    Fail(new Status(StatusCode.ResourceExhausted, "too many request messages are queued on this stream"));
                    return;
                }

                _waiting.Enqueue((request, payload.Length));
                _waitingBytes += payload.Length;
                (reader, _reader) = (_reader, null);
            }

            reader?.TrySetResult();
        }

        protected override void Ended()
        {
            TaskCompletionSource? reader;
            lock (_waiting)
            {
                _ended = true;
                (reader, _reader) = (_reader, null);
            }

            if (reader is null)
            {
                return;
            }

            // Do not resume the reader inline, because this thread may be in the middle of other work. Defer it to the end of the batch, or
            // to the thread pool.
            _leaving = reader;
            if (!WorkBatch.TakesTurn(this))
            {
                _leaving = null;
                ThreadPool.UnsafeQueueUserWorkItem(static r => r.TrySetResult(), reader, preferLocal: false);
            }
        }

        void IDeferred.Run() => _leaving!.TrySetResult();

        protected override void Aborted() => Ended();

        private async Task RunAsync()
        {
            try
            {
                TResponse? last = await owner.Run(this);
                if (IsOver)
                {
                    Leave();
                    return;
                }

                Finish(last is null ? null : GrpcPayload.Write(owner.Method.ResponseMarshaller, last));
            }
            catch (Exception e)
            {
                Fail(e);
            }
        }
    }

    private Task<TResponse?> Run(Call call) => handler(call, call, call);
}

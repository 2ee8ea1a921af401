using System.Threading.Channels;
using Google.Protobuf;
using Grpc.Core;

namespace Kapell.Etcd.Proxy.Shared;

/// <summary>One client's side of a shared stream: the queue of responses for that client.</summary>
internal class Branch
{
    // A client that stops reading must not exhaust the proxy's memory. Its stream is closed, and it resumes on a new one.
    private const int ResponsesMax = 10_000;
    private const long BytesMax = 64 << 20;

    private readonly Channel<(IMessage Response, int Bytes)> _waiting =
        Channel.CreateBounded<(IMessage, int)>(new BoundedChannelOptions(ResponsesMax) { SingleReader = true });

    private long _bytes; // The size of the queued responses.

    /// <summary>True while the client has too many requests in flight, which pauses reading from it. Readable from any thread.</summary>
    public virtual bool IsBusy => false;

    /// <summary>Queues a response without blocking; ends the stream if the queue is full.</summary>
    /// <param name="bytes">The approximate size of the response.</param>
    public void Give(IMessage response, int bytes)
    {
        if (Interlocked.Add(ref _bytes, bytes) > BytesMax || !_waiting.Writer.TryWrite((response, bytes)))
        {
            End(new RpcException(new Status(StatusCode.Unavailable, "etcd grpc-proxy: the client is too slow to read its responses")));
        }
    }

    /// <summary>Ends the stream after the queued responses: with this error, or normally if it is null.</summary>
    public void End(Exception? why) => _waiting.Writer.TryComplete(why);

    /// <summary>Writes queued responses to the client until the stream ends.</summary>
    /// <exception cref="RpcException">The error passed to <see cref="End"/>.</exception>
    public async Task SendAsync(IServerStreamWriter<byte[]> to, CancellationToken cancellation)
    {
        await foreach ((IMessage response, int bytes) in _waiting.Reader.ReadAllAsync(cancellation))
        {
            await to.WriteAsync(response.ToByteArray(), cancellation);
            Interlocked.Add(ref _bytes, -bytes);
        }
    }
}

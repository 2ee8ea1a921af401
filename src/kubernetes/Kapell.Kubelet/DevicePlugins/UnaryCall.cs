using System.Buffers;
using Kapell.Transport.Http2;

namespace Kapell.Kubelet.DevicePlugins;

/// <summary>
/// One call on a socket that has a single gRPC method. Kestrel cannot serve it: it refuses an <c>:authority</c> that is no host name, and
/// NVIDIA's plugin sends the socket's path.
/// </summary>
/// <param name="handle">Takes the request's body, and returns an error message, or null for an empty response. Must not throw.</param>
internal sealed class UnaryCall(IHttp2Responder responder, Http2Stream stream, Func<byte[], Task<string?>> handle) : IHttp2Request
{
    /// <summary>The length of a gRPC message's prefix: the compression flag and the message's length.</summary>
    public const int PrefixBytes = 5;
    private const int BodyBytesMax = 60 << 10, MessageCharsMax = 1000;
    private readonly List<byte> _body = [];

    /// <summary>The running handler, once the request is complete.</summary>
    public Task Answering { get; private set; } = Task.CompletedTask;

    public bool Data(ReadOnlySequence<byte> piece)
    {
        if (_body.Count + piece.Length > BodyBytesMax)
        {
            Respond("the request is too large");
            return false;
        }

        _body.AddRange(piece.ToArray());
        return true;
    }

    public void End() => Answering = AnswerAsync();

    public void Abort()
    {
        // A registration that has begun goes on without its caller.
    }

    public void ServerStops()
    {
        // The handler observes the server's token.
    }

    private async Task AnswerAsync() => Respond(await handle([.. _body]));

    private void Respond(string? error)
    {
        ArrayBufferWriter<byte> head = new(), trailers = new();
        HpackWriter.Status(head, 200);
        HpackWriter.Write(head, "content-type", "application/grpc");
        HpackWriter.Write(trailers, "grpc-status", error is null ? "0" : "2");
        if (error is not null)
        {
            HpackWriter.Write(trailers, "grpc-message", Uri.EscapeDataString(error[..Math.Min(error.Length, MessageCharsMax)]));
        }

        responder.Respond(stream, head.WrittenSpan, new byte[error is null ? PrefixBytes : 0], trailers.WrittenMemory, default);
    }
}

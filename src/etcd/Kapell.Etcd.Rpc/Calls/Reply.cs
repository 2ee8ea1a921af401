using Grpc.Core;
using Kapell.Transport.Http2;

namespace Kapell.Etcd.Rpc.Calls;

/// <summary>
/// An encoded response in a pooled buffer, with room for the gRPC prefix. The call that sends it takes ownership of the buffer. A range
/// response that is not sent must be released with <see cref="Take"/>; others may be left to the garbage collector.
/// </summary>
public sealed class Reply
{
    private MessageMemory? _owner;

    /// <summary>Takes ownership of an array from the shared pool that holds the message after the five-byte prefix.</summary>
    /// <param name="length">The message length in bytes, without the prefix.</param>
    public Reply(byte[] ownedBuffer, int length)
        : this(new MessageMemory(ownedBuffer), length)
    {
    }

    internal Reply(MessageMemory owner, int length) => (_owner, Length) = (owner, length);

    /// <summary>The gRPC marshaller that sends a reply as it is; it cannot deserialize.</summary>
    public static Marshaller<Reply> Marshaller { get; } = Marshallers.Create<Reply>(
        static (reply, context) => reply.Write(context),
        static _ => throw new NotSupportedException("replies are only written"));

    /// <summary>The message length in bytes, without the gRPC prefix.</summary>
    public int Length { get; }

    /// <summary>The encoded message without the prefix; valid until the reply is sent or taken.</summary>
    public ReadOnlySpan<byte> Span => Owner.Memory.Span.Slice(GrpcPayload.PrefixBytes, Length);

    /// <summary>The message, for filling the gaps that its writer has left.</summary>
    internal Span<byte> Writable => Owner.Memory.Span.Slice(GrpcPayload.PrefixBytes, Length);

    private MessageMemory Owner => _owner ?? throw new InvalidOperationException("the reply was already sent or taken");

    /// <summary>Returns a copy of the message and releases the buffer. The reply cannot be sent afterwards.</summary>
    public byte[] Take()
    {
        byte[] message = Span.ToArray();
        Release();
        return message;
    }

    /// <summary>Releases the buffer of a reply that is not sent.</summary>
    internal void Release()
    {
        Owner.GiveBack();
        _owner = null;
    }

    private void Write(SerializationContext context)
    {
        if (context is PayloadWriter writer)
        {
            writer.Adopt(Owner, GrpcPayload.PrefixBytes + Length);
            _owner = null;
        }
        else
        {
            context.Complete(Take());
        }
    }
}

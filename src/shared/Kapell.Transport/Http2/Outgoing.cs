namespace Kapell.Transport.Http2;

/// <summary>A message that waits to be sent, and the trailers after it.</summary>
internal sealed class Outgoing(ReadOnlyMemory<byte> data, ReadOnlyMemory<byte> trailers, MessageMemory owner, bool ends)
{
    public ReadOnlyMemory<byte> Remaining { get; set; } = data;

    public ReadOnlyMemory<byte> Trailers => trailers;

    /// <summary>True if the stream ends after this message, with or without trailers.</summary>
    public bool Ends => ends;

    /// <summary>True if the last DATA frame already carried END_STREAM.</summary>
    public bool IsEnded { get; set; }

    /// <summary>The owner of the data's memory, released once everything is sent.</summary>
    public MessageMemory Owner => owner;
}

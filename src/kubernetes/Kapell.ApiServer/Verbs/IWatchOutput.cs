using System.Buffers;

namespace Kapell.ApiServer.Verbs;

/// <summary>The transport of one watch's events: a streaming HTTP response or a WebSocket.</summary>
internal interface IWatchOutput : IAsyncDisposable
{
    /// <summary>The buffer that events are written to.</summary>
    IBufferWriter<byte> Buffer { get; }

    /// <summary>The number of buffered bytes that have not been flushed.</summary>
    long Waiting { get; }

    /// <summary>Cancelled when the client disconnects.</summary>
    CancellationToken Gone { get; }

    /// <summary>Called after the last byte of each event.</summary>
    void EndEvent();

    ValueTask FlushAsync(CancellationToken cancellation);
}

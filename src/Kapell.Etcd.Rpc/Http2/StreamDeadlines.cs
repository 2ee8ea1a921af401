using System.Collections.Concurrent;

namespace Kapell.Etcd.Rpc.Http2;

/// <summary>Cancels the streams of a connection whose client timeout has expired.</summary>
internal sealed class StreamDeadlines(ConcurrentDictionary<int, Http2Stream> streams, TimeProvider time) : IAsyncDisposable
{
    private static readonly TimeSpan Step = TimeSpan.FromMilliseconds(100);
    private ITimer? _timer;

    public void Set(Http2Stream stream, TimeSpan timeout)
    {
        stream.Deadline = time.GetTimestamp() + (long)(Math.Min(timeout.TotalSeconds, 1e9) * time.TimestampFrequency);
        _timer ??= time.CreateTimer(_ => EndLate(), null, Step, Step);
    }

    public ValueTask DisposeAsync() => _timer?.DisposeAsync() ?? ValueTask.CompletedTask;

    private void EndLate()
    {
        long now = time.GetTimestamp();
        foreach ((_, Http2Stream stream) in streams)
        {
            if (stream.Deadline != 0 && stream.Deadline <= now)
            {
                stream.Cancel();
                stream.Request?.Abort();
            }
        }
    }
}

using System.Collections.Concurrent;

namespace Kapell.Transport.Http2;

/// <summary>Cancels the streams of a connection whose client timeout has expired.</summary>
internal sealed class StreamDeadlines(ConcurrentDictionary<int, Http2Stream> streams, TimeProvider time) : IAsyncDisposable
{
    private static readonly TimeSpan Step = TimeSpan.FromMilliseconds(100);
    private ITimer? _timer;
    private int _isArmed; // The timer runs only while a stream has a deadline.

    public void Set(Http2Stream stream, TimeSpan timeout)
    {
        stream.Deadline = time.GetTimestamp() + (long)(Math.Min(timeout.TotalSeconds, 1e9) * time.TimestampFrequency);
        _timer ??= time.CreateTimer(_ => EndLate(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        Arm();
    }

    public ValueTask DisposeAsync() => _timer?.DisposeAsync() ?? ValueTask.CompletedTask;

    private void Arm()
    {
        if (Interlocked.Exchange(ref _isArmed, 1) == 0)
        {
            _timer?.Change(Step, Timeout.InfiniteTimeSpan);
        }
    }

    private void EndLate()
    {
        // Clear the flag before reading the streams, so that a deadline that is set meanwhile arms the timer itself.
        Interlocked.Exchange(ref _isArmed, 0);
        long now = time.GetTimestamp();
        foreach ((_, Http2Stream stream) in streams)
        {
            if (stream.Deadline == 0)
            {
                continue;
            }

            Arm();
            if (stream.Deadline <= now)
            {
                stream.Cancel();
                stream.Request?.Abort();
            }
        }
    }
}

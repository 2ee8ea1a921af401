namespace Kapell.ApiServer.Verbs;

/// <summary>Ends a watch that cannot reach its own timeout, because its client does not read.</summary>
internal sealed class StalledWatch : IAsyncDisposable
{
    /// <summary>How long a watch may send no event after its timeout.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);
    private readonly CancellationTokenSource _stalled = new();
    private readonly Func<long> _eventsSent;
    private readonly ITimer _timer;
    private long _sentAtCheck = -1;

    public StalledWatch(TimeSpan lifetime, Func<long> eventsSent, TimeProvider time)
    {
        _eventsSent = eventsSent;
        _timer = time.CreateTimer(_ => Check(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        _timer.Change(lifetime, Timeout.InfiniteTimeSpan);
    }

    /// <summary>Cancelled when the watch has stalled.</summary>
    public CancellationToken Token => _stalled.Token;

    public async ValueTask DisposeAsync()
    {
        await _timer.DisposeAsync(); // waits for a running check
        _stalled.Dispose();
    }

    private void Check()
    {
        long sent = _eventsSent();
        if (sent == _sentAtCheck)
        {
            _stalled.Cancel();
            return;
        }

        _sentAtCheck = sent;
        _timer.Change(Patience, Timeout.InfiniteTimeSpan);
    }
}

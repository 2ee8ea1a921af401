using Kapell.Etcd.Replica.Machine;

namespace Kapell.Etcd.Tests.Backups;

/// <summary>A wall clock that runs <c>times</c> times faster than real time; its timers fire correspondingly earlier.</summary>
/// <remarks>Timestamps and the request timeout keep real time, or a short stall of the machine would time out a request.</remarks>
internal sealed class QuickClock(int times) : TimeProvider
{
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromMilliseconds(ReplicaTurns.RequestMilliseconds);
    private readonly long _began = System.GetTimestamp();
    private readonly DateTimeOffset _from = System.GetUtcNow();

    public override DateTimeOffset GetUtcNow() => _from + (System.GetElapsedTime(_began) * times);

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        new Timer(System.CreateTimer(callback, state, Shorter(dueTime), Shorter(period)), this);

    private TimeSpan Shorter(TimeSpan time) => time == Timeout.InfiniteTimeSpan || time == RequestTimeout ? time : time / times;

    private sealed class Timer(ITimer inner, QuickClock clock) : ITimer
    {
        public bool Change(TimeSpan dueTime, TimeSpan period) => inner.Change(clock.Shorter(dueTime), clock.Shorter(period));

        public void Dispose() => inner.Dispose();

        public ValueTask DisposeAsync() => inner.DisposeAsync();
    }
}

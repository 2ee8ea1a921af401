namespace Kapell.Storage.Memory;

/// <summary>
/// Collects garbage before it fills a budget's headroom. The runtime sizes its heap as if the store's native memory did not exist, so reads
/// alone could get a full process killed. The check follows each young collection, so an idle process needs no timer.
/// </summary>
internal sealed class GarbageWatch : IDisposable
{
    private readonly MemoryBudget _budget;
    private readonly TimeProvider _time;
    private volatile bool _isDisposed;

    public GarbageWatch(MemoryBudget budget, TimeProvider time)
    {
        (_budget, _time) = (budget, time);
        _ = new Sentinel(this);
    }

    public void Dispose() => _isDisposed = true;

    private void Collected()
    {
        if (!_isDisposed)
        {
            _budget.MeasureRoom(enough: -_budget.Headroom / 4, _time);
            _ = new Sentinel(this);
        }
    }

    /// <summary>An object without references, which the next collection finalizes.</summary>
    private sealed class Sentinel(GarbageWatch watch)
    {
        ~Sentinel() => watch.Collected();
    }
}

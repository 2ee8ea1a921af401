namespace Kapell.Sim.World;

/// <summary>
/// The simulation's clock, in microseconds, and its event queue. Events with the same time run in the order they were scheduled.
/// </summary>
internal sealed class EventQueue
{
    private readonly PriorityQueue<Action, (long Time, ulong Turn)> _due = new();
    private ulong _turn;

    public long Now { get; private set; }

    /// <summary>The number of events run so far; orders events that have the same time.</summary>
    public ulong Turn { get; private set; }

    public void In(long microseconds, Action action) => _due.Enqueue(action, (Now + microseconds, _turn++));

    /// <summary>
    /// Runs the next event that is due by <paramref name="until"/>. Otherwise advances the clock to that time and returns false.
    /// </summary>
    public bool Next(long until)
    {
        if (!_due.TryPeek(out Action? action, out (long Time, ulong Turn) due) || due.Time > until)
        {
            Now = until;
            return false;
        }

        _due.Dequeue();
        Now = due.Time;
        Turn++;
        action();
        return true;
    }
}

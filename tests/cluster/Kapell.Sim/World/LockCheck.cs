using Kapell.Sim.Checks;

namespace Kapell.Sim.World;

/// <summary>
/// Checks mutual exclusion: a client may enter the critical section only while its key is the oldest under the lock's prefix. The check
/// uses the store's history, not the client's view.
/// </summary>
internal sealed class LockCheck(Simulation sim, string prefix)
{
    private readonly List<(string Key, long Made, long EnteredAt)> _entered = [];

    /// <summary>True if this key is the oldest existing one under the prefix, which is the rule of the product's lock.</summary>
    public bool IsHolder(string key, long made) =>
        sim.Leader is { } leader && Holder(leader.Store.Revision) is { } holder && holder == (key, made);

    /// <summary>Records that a client enters the critical section at the current revision.</summary>
    public void Entered(string key, long made) => _entered.Add((key, made, sim.Checks.Revision));

    public void Run()
    {
        foreach ((string key, long made, long at) in _entered)
        {
            if (Holder(at) is { } holder && holder != (key, made))
            {
                throw sim.Fail($"a lock is held by {holder.Key} of revision {holder.Made} at revision {at}, and {key} of {made} is let in");
            }
        }
    }

    /// <summary>
    /// Returns the lock holder at a revision according to the history: the oldest existing key and its creation revision.
    /// </summary>
    private (string Key, long Made)? Holder(long revision)
    {
        Dictionary<string, long> made = new(StringComparer.Ordinal);
        for (long r = 2; r <= Math.Min(revision, sim.Checks.Revision); r++)
        {
            foreach (Change change in sim.Checks.ChangesOf(r).Where(c => c.Key.StartsWith(prefix, StringComparison.Ordinal)))
            {
                if (change.Value is null)
                {
                    made.Remove(change.Key);
                }
                else
                {
                    made.TryAdd(change.Key, r);
                }
            }
        }

        return made.Count == 0 ? null : made.OrderBy(static m => m.Value).Select(static m => (m.Key, m.Value)).First();
    }
}

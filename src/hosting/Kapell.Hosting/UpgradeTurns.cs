namespace Kapell.Hosting;

/// <summary>
/// Limits the clusters that begin an upgrade together: a new manager changes the version of all of them at once. A turn expires, so that
/// an upgrade that fails stops no other. Thread-safe.
/// </summary>
internal sealed class UpgradeTurns(TimeProvider time)
{
    public const int TurnsMax = 4;
    public static readonly TimeSpan Life = TimeSpan.FromMinutes(1);
    private readonly List<(string Uid, long Since)> _turns = []; // guarded by its own lock

    /// <returns>True if the Cluster with this UID has a turn now.</returns>
    public bool TryTake(string uid)
    {
        lock (_turns)
        {
            _turns.RemoveAll(t => time.GetElapsedTime(t.Since) >= Life);
            if (_turns.Count < TurnsMax && !_turns.Exists(t => t.Uid == uid))
            {
                _turns.Add((uid, time.GetTimestamp()));
            }

            return _turns.Exists(t => t.Uid == uid);
        }
    }

    public void Release(string uid)
    {
        lock (_turns)
        {
            _turns.RemoveAll(t => t.Uid == uid);
        }
    }
}

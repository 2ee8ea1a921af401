using System.Net;
using Kapell.Base;

namespace Kapell.Traffic.Steps;

/// <summary>The counters of this server's rate and concurrency limits, by zone and client address. Thread-safe.</summary>
internal sealed class ClientLimits(TimeProvider time)
{
    private const int GenerationMax = 50_000;
    private readonly long _began = time.GetTimestamp();
    private readonly Lock _lock = new();
    private readonly Dictionary<(string Zone, IPAddress Client), int> _inProgress = [];

    // Two generations bound the memory: a client is forgotten once a whole generation has filled without a request of its own.
    private Dictionary<Key, TokenBucket> _recent = [], _older = [];

    public bool TryTake(string zone, double perSecond, int burst, IPAddress client)
    {
        Key key = new(zone, perSecond, burst, client);
        lock (_lock)
        {
            if (_recent.Count >= GenerationMax)
            {
                (_older, _recent) = (_recent, []);
            }

            if (!_recent.TryGetValue(key, out TokenBucket? bucket))
            {
                bucket = _older.GetValueOrDefault(key) ?? new TokenBucket(perSecond, burst);
                _recent[key] = bucket;
            }

            return bucket.TryTake(time.GetElapsedTime(_began));
        }
    }

    /// <summary>Counts a request unless the client has the maximum in progress. After true, call <see cref="Leave"/> once.</summary>
    public bool TryEnter(string zone, int max, IPAddress client)
    {
        lock (_lock)
        {
            int count = _inProgress.GetValueOrDefault((zone, client));
            if (count >= max)
            {
                return false;
            }

            _inProgress[(zone, client)] = count + 1;
            return true;
        }
    }

    public void Leave(string zone, IPAddress client)
    {
        lock (_lock)
        {
            if (--_inProgress[(zone, client)] == 0)
            {
                _inProgress.Remove((zone, client));
            }
        }
    }

    private readonly record struct Key(string Zone, double PerSecond, int Burst, IPAddress Client);
}

using Kapell.Base;

namespace Kapell.ApiServer.Admission;

/// <summary>A token bucket rate limiter per key. Beyond <c>keysMax</c> keys, the least recently used bucket is evicted.</summary>
internal sealed class RateByKey(int perSecond, int burst, int keysMax, TimeProvider time)
{
    private readonly long _began = time.GetTimestamp();
    private readonly Lock _lock = new();
    private readonly Dictionary<string, LinkedListNode<Bucket>> _byKey = new(StringComparer.Ordinal); // under _lock
    private readonly LinkedList<Bucket> _newestFirst = new(); // under _lock

    public bool TryTake(string key)
    {
        lock (_lock)
        {
            if (_byKey.TryGetValue(key, out LinkedListNode<Bucket>? node))
            {
                _newestFirst.Remove(node);
            }
            else
            {
                node = new LinkedListNode<Bucket>(new Bucket(key, new TokenBucket(perSecond, burst)));
                _byKey[key] = node;
                if (_byKey.Count > keysMax)
                {
                    _byKey.Remove(_newestFirst.Last!.Value.Key); // the list is not empty: the limit is exceeded
                    _newestFirst.RemoveLast();
                }
            }

            _newestFirst.AddFirst(node);
            return node.Value.Tokens.TryTake(time.GetElapsedTime(_began));
        }
    }

    private readonly record struct Bucket(string Key, TokenBucket Tokens);
}

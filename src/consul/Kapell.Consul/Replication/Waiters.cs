namespace Kapell.Consul.Replication;

/// <summary>
/// Wakes the blocking queries that wait for a row or a prefix of rows. A change costs nothing for the others. Thread-safe.
/// </summary>
internal sealed class Waiters
{
    public const int WaitersMax = 100_000;
    private readonly Lock _lock = new(); // guards all fields, and each topic's count
    private readonly Dictionary<string, Topic> _rows = [], _prefixes = [];
    private readonly Dictionary<int, int> _prefixLengths = []; // with the number of prefixes of each length
    private int _count;

    public int Count => Volatile.Read(ref _count);

    /// <summary>Registers a waiter, which must call <see cref="Leave"/>.</summary>
    /// <exception cref="ConsulException">Too many queries wait.</exception>
    public Topic Join(string key, bool isPrefix)
    {
        lock (_lock)
        {
            if (_count >= WaitersMax)
            {
                throw new ConsulException($"{WaitersMax} blocking queries are waiting at this server already", 429);
            }

            Dictionary<string, Topic> topics = isPrefix ? _prefixes : _rows;
            if (!topics.TryGetValue(key, out Topic? topic))
            {
                topics.Add(key, topic = new Topic(key, isPrefix));
                CountPrefix(topic, 1);
            }

            (_count, topic.Count) = (_count + 1, topic.Count + 1);
            return topic;
        }
    }

    public void Leave(Topic topic)
    {
        lock (_lock)
        {
            _count--;
            if (--topic.Count == 0 && !topic.Task.IsCompleted)
            {
                Wake(topic);
            }
        }
    }

    public void Wake(IEnumerable<string> changed)
    {
        lock (_lock)
        {
            Dictionary<string, Topic>.AlternateLookup<ReadOnlySpan<char>> prefixes = _prefixes.GetAlternateLookup<ReadOnlySpan<char>>();
            int[] lengths = [.. _prefixLengths.Keys];
            foreach (string key in changed)
            {
                Wake(_rows.GetValueOrDefault(key));
                foreach (int length in lengths)
                {
                    Wake(length <= key.Length && prefixes.TryGetValue(key.AsSpan(0, length), out Topic? topic) ? topic : null);
                }
            }
        }
    }

    public void WakeAll()
    {
        lock (_lock)
        {
            Array.ForEach([.. _rows.Values, .. _prefixes.Values], Wake);
        }
    }

    private void Wake(Topic? topic)
    {
        if (topic is not null)
        {
            (topic.IsPrefix ? _prefixes : _rows).Remove(topic.Key);
            CountPrefix(topic, -1);
            topic.SetResult();
        }
    }

    private void CountPrefix(Topic topic, int change)
    {
        int length = topic.Key.Length;
        if (topic.IsPrefix && (_prefixLengths[length] = _prefixLengths.GetValueOrDefault(length) + change) == 0)
        {
            _prefixLengths.Remove(length);
        }
    }

    /// <summary>Completes at the next change of its rows.</summary>
    internal sealed class Topic(string key, bool isPrefix) : TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        public string Key => key;

        public bool IsPrefix => isPrefix;

        public int Count { get; set; }
    }
}

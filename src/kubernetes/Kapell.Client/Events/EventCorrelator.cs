using Kapell.Base;

namespace Kapell.Client.Events;

/// <summary>An event that waits to be sent.</summary>
internal sealed record EventNote(ObjectReference About, string Type, string Reason, string Message, DateTimeOffset At);

/// <summary>The write for a queued event: create a new Event object, or increase the count of an existing one.</summary>
internal sealed record EventPlan(EventNote Note, string Name, int Count, DateTimeOffset First, bool IsNew);

/// <summary>
/// Deduplicates, aggregates and rate-limits events. A repeated event increases a count. More than ten events that differ only in their
/// message within ten minutes become one "combined" event. Each object has a burst of 25 events, then one every five minutes. Uses no clock
/// and no task; each LRU cache holds 4096 entries.
/// </summary>
/// <remarks>Kubernetes: client-go/tools/record/events_cache.go</remarks>
internal sealed class EventCorrelator
{
    private const int RememberedMax = 4096;
    private const string CombinedPrefix = "(combined from similar events): ";
    private const int SimilarMax = 10;
    private const double SpamBurst = 25;
    private const double SpamRefillSeconds = 300;
    private static readonly TimeSpan SimilarWindow = TimeSpan.FromMinutes(10);
    private readonly Recent<(ObjectReference, string, string, string), Seen> _seen = new(RememberedMax);
    private readonly Recent<(ObjectReference, string, string), Similar> _similar = new(RememberedMax);
    private readonly Recent<ObjectReference, TokenBucket> _buckets = new(RememberedMax);

    /// <summary>Returns the write for an event, or null if the spam filter drops it.</summary>
    public EventPlan? Plan(EventNote note)
    {
        ObjectReference about = note.About with { ResourceVersion = "" };
        note = Aggregate(note, about);
        (ObjectReference, string, string, string) key = KeyOf(note);
        TokenBucket bucket = _buckets.Get(about with { FieldPath = "" }, static () => new TokenBucket(1 / SpamRefillSeconds, SpamBurst));
        if (!bucket.TryTake(note.At - DateTimeOffset.UnixEpoch))
        {
            return null;
        }

        bool isNew = false;
        Seen seen = _seen.Get(key, () =>
        {
            isNew = true;
            return new Seen(EventName(note), note.At);
        });
        seen.Count++;
        return new EventPlan(note, seen.Name, seen.Count, seen.First, isNew);
    }

    /// <summary>Forgets an event whose write was refused, so that the next occurrence creates a new Event object.</summary>
    public void Forget(EventNote note) => _seen.Remove(KeyOf(note));

    // All combined events of one reason share a key; the Event object shows the newest message.
    private static (ObjectReference About, string Type, string Reason, string Message) KeyOf(EventNote note) => (
        note.About with { ResourceVersion = "" }, note.Type, note.Reason,
        note.Message.StartsWith(CombinedPrefix, StringComparison.Ordinal) ? CombinedPrefix : note.Message);

    private EventNote Aggregate(EventNote note, ObjectReference about)
    {
        Similar similar = _similar.Get((about, note.Type, note.Reason), () => new Similar(note.At));
        if (note.At - similar.Last > SimilarWindow)
        {
            similar.Messages.Clear();
        }

        similar.Last = note.At;
        if (similar.Messages.Count < SimilarMax)
        {
            similar.Messages.Add(note.Message);
            return note;
        }

        return similar.Messages.Contains(note.Message) ? note : note with { Message = CombinedPrefix + note.Message };
    }

    private static string EventName(EventNote note) =>
        $"{note.About.Name}.{unchecked((note.At.UtcTicks - DateTimeOffset.UnixEpoch.Ticks) * 100):x}";

    private sealed class Seen(string name, DateTimeOffset first)
    {
        public string Name { get; } = name;

        public DateTimeOffset First { get; } = first;

        public int Count { get; set; }
    }

    private sealed class Similar(DateTimeOffset at)
    {
        public HashSet<string> Messages { get; } = new(StringComparer.Ordinal);

        public DateTimeOffset Last { get; set; } = at;
    }

    /// <summary>A least-recently-used (LRU) cache.</summary>
    private sealed class Recent<TKey, TValue>(int max)
        where TKey : notnull
    {
        private readonly Dictionary<TKey, LinkedListNode<(TKey Key, TValue Value)>> _map = [];
        private readonly LinkedList<(TKey Key, TValue Value)> _order = [];

        public TValue Get(TKey key, Func<TValue> make)
        {
            if (_map.TryGetValue(key, out LinkedListNode<(TKey Key, TValue Value)>? node))
            {
                _order.Remove(node);
                _order.AddLast(node);
                return node.Value.Value;
            }

            if (_map.Count >= max)
            {
                _map.Remove(_order.First!.Value.Key); // Count >= max > 0, so the list is not empty
                _order.RemoveFirst();
            }

            TValue value = make();
            _map.Add(key, _order.AddLast((key, value)));
            return value;
        }

        public void Remove(TKey key)
        {
            if (_map.Remove(key, out LinkedListNode<(TKey Key, TValue Value)>? node))
            {
                _order.Remove(node);
            }
        }
    }
}

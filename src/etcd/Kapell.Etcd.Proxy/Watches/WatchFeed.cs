using Google.Protobuf;
using Google.Protobuf.Collections;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Proxy.Watches;

/// <summary>The key for coalescing: two watches with equal values can share one watch at the member.</summary>
/// <param name="Filters">The sorted names of the requested event filters.</param>
internal readonly record struct WatchedRange(ByteString Key, ByteString End, bool PreviousValues, bool Fragments, string Filters);

/// <summary>One watch at a member, and the client watches that it feeds.</summary>
/// <param name="id">The watch ID at the member.</param>
/// <param name="startRevision">The start revision that the client requested; zero for the current one.</param>
internal sealed class WatchFeed(long id, WatchedRange range, long startRevision)
{
    private bool _isWithinRevision;
    private long _begunAt; // The store's revision when the member created the watch; zero until then.

    public long Id => id;

    public WatchedRange Range => range;

    public List<WatchReceiver> Receivers { get; } = [];

    /// <summary>The next revision to deliver: all events of the range from it on are still to come, and no earlier one.</summary>
    public long Next { get; private set; }

    /// <summary>True once the watch is being cancelled at the member; no other watch may join it.</summary>
    public bool IsEnding { get; set; }

    /// <summary>True once the watch is synced: it has delivered all history and now receives events as they happen.</summary>
    private bool IsOfThePresent => _begunAt > 0 && (startRevision == 0 || Next > _begunAt);

    public void Begin(long revision)
    {
        _begunAt = Math.Max(1, revision);
        Next = startRevision > 0 ? startRevision : revision + 1;
    }

    /// <summary>Advances <see cref="Next"/> after a response.</summary>
    /// <param name="revision">The revision of the response's last event.</param>
    /// <param name="isWithin">True if more fragments of that revision follow.</param>
    public void Delivered(long revision, bool isWithin)
    {
        _isWithinRevision = isWithin;
        Next = Math.Max(Next, isWithin ? revision : revision + 1);
    }

    /// <summary>True if the other feed will deliver all of this feed's future events, and no later.</summary>
    public bool MayJoin(WatchFeed other) =>
        _begunAt > 0 && !IsEnding && !other.IsEnding && other.IsOfThePresent && !_isWithinRevision && !other._isWithinRevision
            && other.Next <= Next;
}

/// <summary>A client's watch.</summary>
/// <param name="feed">The feed that serves it until it is merged into another.</param>
internal sealed class WatchReceiver(WatchBranch branch, WatchFeed feed)
{
    public WatchBranch Branch => branch;

    /// <summary>The client-side watch ID; null until the watch is created, unless the client chose it.</summary>
    public long? Id { get; set; }

    /// <summary>The client-side watch ID of a created watch.</summary>
    /// <exception cref="InvalidOperationException">The watch has no ID yet.</exception>
    public long Number => Id ?? throw new InvalidOperationException("a response arrived for a watch that was not created yet");

    public WatchFeed Feed { get; set; } = feed;

    public bool NotifiesProgress { get; init; }

    /// <summary>The first revision that the client still needs; earlier ones were delivered or not requested.</summary>
    public long Next { get; set; }
}

/// <summary>Converts a member's watch responses into responses to a client.</summary>
internal static class WatchResponses
{
    /// <summary>Copies a response with another watch ID; the event objects are shared.</summary>
    /// <param name="from">Events before this revision are omitted.</param>
    public static WatchResponse For(this WatchResponse response, long id, long from = 0)
    {
        WatchResponse own = new()
        {
            Header = response.Header,
            WatchId = id,
            Created = response.Created,
            Canceled = response.Canceled,
            CancelReason = response.CancelReason,
            CompactRevision = response.CompactRevision,
            Fragment = response.Fragment,
        };
        RepeatedField<Event> events = response.Events;
        if (events.Count > 0 && events[0].Kv.ModRevision >= from)
        {
            own.Events.AddRange(events);
        }
        else
        {
            own.Events.AddRange(events.Where(e => e.Kv.ModRevision >= from));
        }

        return own;
    }
}

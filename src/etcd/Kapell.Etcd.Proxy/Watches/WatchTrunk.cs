using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Proxy.Shared;

namespace Kapell.Etcd.Proxy.Watches;

/// <summary>
/// Multiplexes the watches of many clients onto one stream. Each starts as its own watch at the member, so that the member decides its
/// create response, start revision and errors. Once it has caught up with another watch of the same range, the two are merged and the
/// member sends each event once.
/// </summary>
/// <remarks>etcd: server/proxy/grpcproxy/watch_broadcast.go, server/proxy/grpcproxy/watch_broadcasts.go</remarks>
/// <param name="ask">Queues a request to the member, preserving order.</param>
internal sealed class WatchTrunk(Action<IMessage> ask) : ITrunk<WatchBranch>
{
    private const long NoWatch = -1; // etcd: clientv3.InvalidWatchID

    private readonly Dictionary<long, WatchFeed> _feeds = []; // By watch ID at the member.
    private readonly Dictionary<WatchedRange, List<WatchFeed>> _ranges = [];
    private readonly Queue<Creation> _creating = new(); // Create responses arrive in request order.
    private readonly HashSet<WatchBranch> _askedProgress = [];
    private ResponseHeader _header = new(); // The header of the last response.
    private long _feedsBegun;

    /// <summary>The number of watches at the member.</summary>
    public int Feeds => _ranges.Values.Sum(static r => r.Count);

    /// <summary>The number of client watches.</summary>
    public int Receivers => _ranges.Values.Sum(static r => r.Sum(static f => f.Receivers.Count));

    /// <summary>The total number of event responses that coalescing has saved the member.</summary>
    public long Spared { get; private set; }

    public void Take(WatchBranch branch, byte[] request)
    {
        WatchRequest asked = WatchRequest.Parser.ParseFrom(request);
        switch (asked.RequestUnionCase)
        {
            case WatchRequest.RequestUnionOneofCase.CreateRequest:
                Create(branch, asked.CreateRequest);
                break;
            case WatchRequest.RequestUnionOneofCase.CancelRequest:
                Cancel(branch, asked.CancelRequest.WatchId);
                break;
            case WatchRequest.RequestUnionOneofCase.ProgressRequest:
                AskProgress(branch);
                break;
        }
    }

    /// <summary>Does nothing: a client's watches continue after it half-closes.</summary>
    public void AskedAll(WatchBranch branch)
    {
    }

    public void Sends(IMessage request)
    {
    }

    public void Create(WatchBranch branch, WatchCreateRequest request)
    {
        if (request.WatchId != 0 && branch.Has(request.WatchId))
        {
            _creating.Enqueue(new Creation(null, branch));
            AnswerRefused();
            return;
        }

        WatchedRange range = new(request.Key, request.RangeEnd, request.PrevKv, request.Fragment,
            string.Join(' ', request.Filters.Distinct().Order()));
        WatchFeed feed = new(++_feedsBegun, range, request.StartRevision);
        WatchReceiver receiver = new(branch, feed) { Id = request.WatchId == 0 ? null : request.WatchId,
            NotifiesProgress = request.ProgressNotify };
        branch.Add(receiver);
        feed.Receivers.Add(receiver);
        _feeds.Add(feed.Id, feed);
        if (!_ranges.TryGetValue(range, out List<WatchFeed>? same))
        {
            _ranges.Add(range, same = []);
        }

        same.Add(feed);
        _creating.Enqueue(new Creation(feed, branch));
        WatchCreateRequest own = request.Clone();
        own.WatchId = feed.Id;
        own.ProgressNotify = true;
        ask(new WatchRequest { CreateRequest = own });
    }

    public void Cancel(WatchBranch branch, long id)
    {
        if (branch.Find(id) is not { } receiver)
        {
            // Cancelling an unknown watch gets no response, as in etcd.
            return;
        }

        if (receiver.Feed.Receivers.Count == 1)
        {
            // The feed has only this client, so cancel at the member and pass on its response.
            receiver.Feed.IsEnding = true;
            ask(new WatchRequest { CancelRequest = new WatchCancelRequest { WatchId = receiver.Feed.Id } });
            return;
        }

        branch.Remove(receiver);
        receiver.Feed.Receivers.Remove(receiver);
        branch.Give(new WatchResponse { Header = _header, WatchId = id, Canceled = true }, 0);
    }

    public void AskProgress(WatchBranch branch)
    {
        _askedProgress.Add(branch);
        ask(new WatchRequest { ProgressRequest = new WatchProgressRequest() });
    }

    public void Leave(WatchBranch branch)
    {
        _askedProgress.Remove(branch);
        foreach (WatchReceiver receiver in branch.RemoveAll())
        {
            receiver.Feed.Receivers.Remove(receiver);
            if (receiver.Feed.Receivers.Count == 0)
            {
                Drop(receiver.Feed);
            }
        }
    }

    public void Received(byte[] bytes)
    {
        WatchResponse response = WatchResponse.Parser.ParseFrom(bytes);
        _header = response.Header ?? _header;
        if (response.Created)
        {
            Created(response);
        }
        else if (response.WatchId == NoWatch)
        {
            ProgressTold(response);
        }
        else if (_feeds.TryGetValue(response.WatchId, out WatchFeed? feed))
        {
            if (response.Canceled)
            {
                Canceled(feed, response);
            }
            else
            {
                Happened(feed, response, bytes.Length);
            }
        }
    }

    private void Created(WatchResponse response)
    {
        if (!_creating.TryDequeue(out Creation? creation) || creation.Feed is not { } feed)
        {
            throw new InvalidDataException("a member sent an unrequested watch create response");
        }

        if (response.Canceled)
        {
            Remove(feed);
            foreach (WatchReceiver receiver in feed.Receivers)
            {
                receiver.Branch.Remove(receiver);
                receiver.Branch.Give(response, 0);
            }
        }
        else
        {
            long now = response.Header?.Revision ?? 0;
            feed.Begin(now);
            foreach (WatchReceiver receiver in feed.Receivers)
            {
                receiver.Next = feed.Next;
                receiver.Branch.Name(receiver);
                receiver.Branch.Give(response.For(receiver.Number), 0);
            }

            Join(feed);
        }

        AnswerRefused();
    }

    /// <summary>
    /// Sends the refusals of duplicate watch IDs that have reached the head of the queue, which keeps create responses in order.
    /// </summary>
    private void AnswerRefused()
    {
        while (_creating.TryPeek(out Creation? creation) && creation.Feed is null)
        {
            _creating.Dequeue();
            creation.Branch.Give(
                new WatchResponse
                {
                    Header = _header, WatchId = NoWatch, Created = true, Canceled = true,
                    CancelReason = "mvcc: duplicate watch ID provided on the WatchStream",
                },
                0);
        }
    }

    private void ProgressTold(WatchResponse response)
    {
        foreach (WatchBranch branch in _askedProgress)
        {
            branch.Give(response, 0);
        }

        _askedProgress.Clear();
    }

    /// <summary>Handles the end of a feed, cancelled by its client or by the member after a compaction.</summary>
    private void Canceled(WatchFeed feed, WatchResponse response)
    {
        Remove(feed);
        foreach (WatchReceiver receiver in feed.Receivers)
        {
            receiver.Branch.Remove(receiver);
            receiver.Branch.Give(response.For(receiver.Number), 0);
        }
    }

    private void Happened(WatchFeed feed, WatchResponse response, int bytes)
    {
        int given = 0;
        foreach (WatchReceiver receiver in feed.Receivers)
        {
            if (response.Events.Count == 0 ? receiver.NotifiesProgress && _header.Revision >= receiver.Next - 1
                : response.Events[^1].Kv.ModRevision >= receiver.Next)
            {
                receiver.Branch.Give(response.For(receiver.Number, receiver.Next), bytes);
                given++;
            }
        }

        Spared += Math.Max(0, given - 1);
        if (response.Events.Count > 0)
        {
            feed.Delivered(response.Events[^1].Kv.ModRevision, response.Fragment);
            Join(feed);
        }
    }

    /// <summary>Merges the feed into another that will deliver all its events, or merges others into it.</summary>
    private void Join(WatchFeed feed)
    {
        if (!_ranges.TryGetValue(feed.Range, out List<WatchFeed>? same) || same.Count < 2)
        {
            return;
        }

        foreach (WatchFeed other in same.ToArray())
        {
            // If both directions are possible, move the feed with fewer clients.
            bool mayGo = other != feed && feed.MayJoin(other);
            bool mayCome = other != feed && other.MayJoin(feed);
            if (mayCome && (!mayGo || other.Receivers.Count < feed.Receivers.Count))
            {
                Move(other, feed);
            }
            else if (mayGo)
            {
                Move(feed, other);
                return;
            }
        }
    }

    private void Move(WatchFeed from, WatchFeed to)
    {
        foreach (WatchReceiver receiver in from.Receivers)
        {
            receiver.Next = Math.Max(receiver.Next, from.Next);
            receiver.Feed = to;
            to.Receivers.Add(receiver);
        }

        from.Receivers.Clear();
        Drop(from);
    }

    /// <summary>Cancels a feed that has no clients left. The member's response is discarded.</summary>
    private void Drop(WatchFeed feed)
    {
        feed.IsEnding = true;
        Forget(feed);
        ask(new WatchRequest { CancelRequest = new WatchCancelRequest { WatchId = feed.Id } });
    }

    private void Remove(WatchFeed feed)
    {
        _feeds.Remove(feed.Id);
        Forget(feed);
    }

    private void Forget(WatchFeed feed)
    {
        if (_ranges.TryGetValue(feed.Range, out List<WatchFeed>? same) && same.Remove(feed) && same.Count == 0)
        {
            _ranges.Remove(feed.Range);
        }
    }

    /// <summary>A create request that awaits its response.</summary>
    /// <param name="Feed">Null if the proxy refused the request.</param>
    private sealed record Creation(WatchFeed? Feed, WatchBranch Branch);
}

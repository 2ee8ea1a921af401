using System.Collections.Concurrent;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Mvcc.Values;
using Kapell.Raft;
using Kapell.Storage;

namespace Kapell.Etcd.Server.Peers;

/// <summary>The streams to all other members, kept in step with the membership.</summary>
internal sealed class PeerTransport : IPeerTransport, IAsyncDisposable
{
    /// <summary>The time for a removed member to apply its own removal, and to answer the client that asked for it.</summary>
    private static readonly TimeSpan RemovalGrace = TimeSpan.FromSeconds(2);
    private readonly PeerContext _context;
    private readonly SnapshotSender _snapshots;
    private readonly ConcurrentDictionary<ulong, CancellationTokenSource> _removals = new();
    private readonly ConcurrentDictionary<ulong, Peer> _peers = new();
    private readonly ConcurrentBag<Task> _closing = [];
    private readonly Lock _meeting = new(); // Guards peer creation: both lanes of a member connect concurrently.
    private volatile IReadOnlySet<ulong> _removed = new HashSet<ulong>();

    public PeerTransport(PeerContext context, IDisk disk, string checkpointDirectory, ValueFolder values)
    {
        _context = context;
        _snapshots = new SnapshotSender(context, disk, checkpointDirectory, values);
    }

    /// <summary>The IDs of removed members, whose requests are refused with that reason.</summary>
    public IReadOnlySet<ulong> Removed => _removed;

    public SnapshotSender Snapshots => _snapshots;

    public PeerContext Context => _context;

    /// <summary>Returns a token that is cancelled soon after the member's removal.</summary>
    public CancellationToken RemovalOf(MemberId member) => RemovalSource(member.Value).Token;

    public bool IsConnected(ulong member) => ConnectedFor(member) is not null;

    /// <summary>How long the connection to the member has lasted without a break; null without a connection.</summary>
    public TimeSpan? ConnectedFor(ulong member) => _peers.TryGetValue(member, out Peer? peer) ? peer.Urgent.ConnectedFor : null;

    /// <summary>All known peers with their connection state and counters, by ascending ID.</summary>
    public IEnumerable<(ulong Member, bool IsConnected, PeerCounts Counts)> All => _peers
        .OrderBy(static p => p.Key).Select(static p => (p.Key, p.Value.Urgent.IsConnected, p.Value.Counts));

    /// <summary>Returns a peer's counters; null for an unknown peer.</summary>
    public PeerCounts? CountsOf(MemberId member) => _peers.TryGetValue(member.Value, out Peer? peer) ? peer.Counts : null;

    /// <summary>Returns the URLs to use for HTTP requests to a member.</summary>
    public IReadOnlyList<string> UrlsOf(ulong member) => _peers.TryGetValue(member, out Peer? peer) ? peer.Reached : [];

    public bool IsSendingSnapshot => _snapshots.IsRunning;

    public void Send(IReadOnlyList<Message> messages)
    {
        foreach (Message message in messages)
        {
            if (_context.Etcd?.TrySend(message) == true)
            {
                continue;
            }

            if (!_peers.TryGetValue(message.To.Value, out Peer? peer))
            {
                _context.Events.Unreachable(message.To);
                continue;
            }

            if (message is InstallSnapshot snapshot)
            {
                _snapshots.Begin(snapshot, peer.Reached, peer.Counts.Snapshots);
                continue;
            }

            PeerLane lane = message is AppendRequest or ForwardedProposal ? peer.Bulk : peer.Urgent;
            if (!lane.Offer(message))
            {
                peer.Counts.SendFailed();
                _context.Events.Unreachable(message.To);
            }
        }

        foreach (Message message in messages)
        {
            if (_peers.TryGetValue(message.To.Value, out Peer? peer))
            {
                peer.Urgent.Flush();
                peer.Bulk.Flush();
            }
        }
    }

    /// <summary>
    /// Sends a renewal request on the stream. Returns false without a stream, or if the member's version does not support it.
    /// </summary>
    public bool TryAsk(MemberId to, LeasesRenewal request)
    {
        if (!_peers.TryGetValue(to.Value, out Peer? peer) || !peer.Urgent.TakesRenewals || !peer.Urgent.Offer(request))
        {
            return false;
        }

        peer.Urgent.Flush();
        return true;
    }

    /// <summary>Sends a renewal response on the stream. If it is dropped, the requester times out and retries.</summary>
    public void Answer(MemberId to, LeasesRenewed answer)
    {
        if (_peers.TryGetValue(to.Value, out Peer? peer) && peer.Urgent.Offer(answer))
        {
            peer.Urgent.Flush();
        }
    }

    public void Know(ulong self, IReadOnlyCollection<Member> members, IReadOnlyCollection<ulong> removed)
    {
        // Only new removals, because CancelAfter restarts a running timer.
        foreach (ulong id in removed.Except(_removed))
        {
            RemovalSource(id).CancelAfter(RemovalGrace);
        }

        _removed = removed.ToHashSet();
        foreach (Member member in members.Where(m => m.ID != self))
        {
            string[] urls = [.. member.PeerURLs];
            Peer peer = Meet(member.ID, urls);
            (peer.Name, peer.Urls) = (member.Name, urls);
        }

        // Drop only peers that were explicitly removed: during log replay, current members may not be in the list yet.
        foreach (ulong id in removed)
        {
            if (_peers.TryRemove(id, out Peer? gone))
            {
                _closing.Add(gone.DisposeAsync().AsTask());
            }
        }
    }

    /// <summary>Records the peer URLs that a calling member reported. The URLs in the membership are tried first.</summary>
    public void Called(MemberId from, IReadOnlyList<string> urls)
    {
        if (urls.Count > 0 && !_removed.Contains(from.Value))
        {
            Meet(from.Value, urls).Said = urls;
        }
    }

    private CancellationTokenSource RemovalSource(ulong member) =>
        _removals.GetOrAdd(member, _ => new CancellationTokenSource(Timeout.InfiniteTimeSpan, _context.Time));

    private Peer Meet(ulong id, IReadOnlyList<string> urls)
    {
        lock (_meeting)
        {
            return _peers.TryGetValue(id, out Peer? known) ? known : _peers[id] = new Peer(_context, new MemberId(id), urls);
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach ((_, Peer peer) in _peers)
        {
            _closing.Add(peer.DisposeAsync().AsTask());
        }

        _peers.Clear();
        await Task.WhenAll(_closing);
        await _snapshots.DisposeAsync();
        _context.Client.Dispose();
    }

    private sealed class Peer : IAsyncDisposable
    {
        private readonly PeerContext _context;
        private readonly PeerProbe _probe;

        public Peer(PeerContext context, MemberId id, IReadOnlyList<string> urls)
        {
            (_context, Urls) = (context, urls);
            Urgent = new PeerLane(context, id, Lane.Urgent, () => Places, Counts);
            Bulk = new PeerLane(context, id, Lane.Bulk, () => Places, Counts);
            _probe = new PeerProbe(context, id, () => Reached, Counts);
        }

        public string Name { get; set; } = "";

        /// <summary>The peer URLs in the membership.</summary>
        public IReadOnlyList<string> Urls { get; set; }

        /// <summary>
        /// The URLs that the member last reported itself; newer than the membership if it moved while there was no quorum.
        /// </summary>
        public IReadOnlyList<string> Said { get; set; } = [];

        /// <summary>The URL that a stream is connected to; without a stream, the URLs in the membership.</summary>
        public IReadOnlyList<string> Reached
        {
            get
            {
                IReadOnlyList<string> known = [.. _context.Redirect(Name, Urls)];
                return Urgent.Url is { } url && !(known is [var first, ..] && first == url) ? [url] : known;
            }
        }

        /// <summary>All candidate URLs of the member, in the order in which they are tried.</summary>
        private IReadOnlyList<string> Places =>
            [.. _context.Redirect(Name, Urls.Union(Said).Union(_context.OtherAddresses?.Read() ?? []))];

        public PeerCounts Counts { get; } = new();

        public PeerLane Urgent { get; }

        public PeerLane Bulk { get; }

        public async ValueTask DisposeAsync()
        {
            await _probe.DisposeAsync();
            await Urgent.DisposeAsync();
            await Bulk.DisposeAsync();
        }
    }
}

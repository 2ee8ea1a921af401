using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Kapell.Raft;

namespace Kapell.Etcd.Server.Embedded;

/// <summary>Direct access to a member in this process: its records, and its membership. Thread-safe, also after the member's end.</summary>
internal sealed class EmbeddedMember(SharedStore shared, DiskReserve? reserve, int learnersMax, TimeSpan electionTimeout) : IDisposable
{
    /// <summary>The interval at which a leader's host must call <see cref="TickAsync"/>.</summary>
    public static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(250);
    private const int PageSize = 1000, PageBytes = 4 << 20;
    private readonly CancellationTokenSource _closed = new();
    private readonly ReaderWriterLockSlim _lifetime = new(); // held for reading while the store's native memory is in use

    // The replica's turn guards the following fields.
    private readonly MemberHealth _health = new((int)Math.Ceiling(electionTimeout / Tick));
    private Dictionary<ulong, ulong> _ticksKnown = [];
    private Term _observedTerm;

    public delegate void RecordVisitor(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value);

    /// <summary>True while the member lives on its disk reserve. Its host must then refuse the writes that can wait.</summary>
    public bool IsDiskFull => reserve?.IsFull == true;

    /// <summary>Gets the sizes of a write and of the store, and returns the free memory; null for no limit.</summary>
    public Func<int, long, long?>? RoomBefore { get; init; }

    /// <summary>False if the process cannot hold this many more bytes. Its host must then refuse the writes that can wait.</summary>
    public bool HasMemoryFor(int bytes) => !(RoomBefore?.Invoke(bytes, shared.Store.LiveBytes) < bytes);

    /// <summary>Returns a key's value at a revision, or its oldest value if that revision is compacted.</summary>
    /// <returns>Null if the key does not exist then, or the member has ended.</returns>
    public byte[]? Read(byte[] key, long revision) => Reading(store =>
    {
        bool exists = store.TryGet(key, Math.Max(revision, store.CompactRevision), out RecordAddress address);
        return exists ? store.Read(address).Value.ToArray() : null;
    });

    /// <summary>Visits the records of a range in the order of their keys. The store is locked for one page at a time.</summary>
    /// <returns>False if the revision was compacted, or the member ended, before the range's end.</returns>
    public bool Scan(byte[] key, byte[] end, long revision, RecordVisitor visit)
    {
        RangeResult page = new();
        while (Reading(VisitPage))
        {
            if (!page.More)
            {
                return true;
            }
        }

        return false;

        bool VisitPage(MvccStore store)
        {
            RangeQuery query = new() { Key = key, End = end, Limit = PageSize, Revision = revision, StopsAtLimit = true };
            if (store.Range(query, page) != RevisionStatus.Ok)
            {
                return false;
            }

            page.LimitTo(PageBytes);
            foreach (RecordAddress address in page.Records)
            {
                KeyValueRecord record = store.Read(address);
                visit(record.Key, record.Value);
            }

            key = page.More ? [.. store.Read(page.Records[^1]).Key, 0] : end;
            return true;
        }
    }

    /// <returns>Null if the member has ended, or is stalled.</returns>
    public Task<MembershipView?> ViewAsync() => InTurnAsync(ViewOf);

    /// <summary>Observes the other members' health.</summary>
    public Task TickAsync() => InTurnAsync(replica =>
    {
        _health.Look(StatusOf(replica), replica.Applier.Members);
        _ticksKnown = replica.Applier.Members.All.ToDictionary(static m => m.ID, m => _ticksKnown.GetValueOrDefault(m.ID) + 1);
        return true;
    });

    /// <param name="unique">A text that no other member was added with, from which the ID is derived.</param>
    public Task AddLearnerAsync(MembershipView seen, string url, string unique)
    {
        Member added = new() { ID = ClusterIdentity.MemberId([url], unique), IsLearner = true, PeerURLs = { url } };
        return ProposeAsync(seen, [new(ConfChangeKind.AddLearner, new MemberId(added.ID))], added);
    }

    public Task PromoteAsync(MembershipView seen, ulong id) => ProposeAsync(seen, [new(ConfChangeKind.AddVoter, new MemberId(id))]);

    // MemberRegistry refuses a single demotion as adding an existing member. The second step changes nothing, but makes a joint change.
    public Task DemoteAsync(MembershipView seen, ulong id) =>
        ProposeAsync(seen, [new(ConfChangeKind.AddLearner, new MemberId(id)), new(ConfChangeKind.AddVoter, new MemberId(seen.Self))]);

    public Task RemoveAsync(MembershipView seen, ulong id) => ProposeAsync(seen, [new(ConfChangeKind.Remove, new MemberId(id))]);

    /// <summary>Starts a transfer of the leadership. A later view shows the outcome.</summary>
    public Task TransferAsync(ulong id) =>
        InTurnAsync(replica => replica.Raft.Role == Raft.Role.Leader && replica.Raft.TransferLeadership(new MemberId(id)));

    /// <summary>Waits for the running reads, and refuses later ones.</summary>
    public void Dispose()
    {
        _closed.Cancel();
        _lifetime.EnterWriteLock();
        _lifetime.ExitWriteLock();
    }

    /// <summary>Proposes a change if this member leads and the membership is still the one seen. A later view shows the outcome.</summary>
    private Task<bool> ProposeAsync(MembershipView seen, ConfChangeStep[] steps, Member? added = null) => InTurnAsync(replica =>
    {
        MembershipContext context = new(0, added) { LearnersMax = learnersMax };
        return replica.Raft.Role == Raft.Role.Leader && replica.MembershipVersion == seen.Version
            && replica.Raft.ProposeConfChange(new ConfChange(steps, ConfChangeTransition.Auto, context.Encode())) == ProposeResult.Accepted;
    });

    /// <summary>Returns Raft's status, and discards the observations of an earlier term.</summary>
    private RaftStatus StatusOf(ReplicaMachine replica)
    {
        RaftStatus status = replica.Raft.Status();
        if (status.HardState.Term != _observedTerm)
        {
            _observedTerm = status.HardState.Term;
            _health.Forget();
        }

        return status;
    }

    private MembershipView ViewOf(ReplicaMachine replica)
    {
        RaftStatus status = StatusOf(replica);
        MemberView[] members = [.. replica.Applier.Members.All.Select(member => ViewOf(member, status))];
        return new MembershipView(status.Id.Value, replica.Raft.Leader.Value, replica.MembershipVersion, members)
        {
            IsDiskFull = IsDiskFull,
            IsChanging = status.ConfState.IsJoint,
            LastTerm = status.Last.Term.Value,
            LastIndex = status.Last.Index.Value,
        };
    }

    private MemberView ViewOf(Member member, RaftStatus status)
    {
        MemberId id = new(member.ID);
        MemberView view = new(member.ID, member.Name, member.PeerURLs[0], status.ConfState.IsVoter(id));
        if (id == status.Id)
        {
            return view with { IsHeard = true, Match = status.Last.Index.Value };
        }

        // Raft clears its flags of activity at each quorum check, so one tick may miss a member that responds.
        ulong silentTicks = Math.Min(_health.SilentFor(id), _ticksKnown.GetValueOrDefault(member.ID));
        return view with
        {
            IsHeard = _health.IsHeard(id),
            Silence = Tick * (Math.Max(silentTicks, 1) - 1),
            KeptUp = _health.KeptUpFor(id) is { } ticks ? Tick * ticks : null,
            Match = status.Members.FirstOrDefault(p => p.Id == id).Match.Value,
        };
    }

    private T? Reading<T>(Func<MvccStore, T> read)
    {
        _lifetime.EnterReadLock();
        try
        {
            return _closed.IsCancellationRequested ? default : shared.Reading(() => read(shared.Store));
        }
        finally
        {
            _lifetime.ExitReadLock();
        }
    }

    private async Task<T?> InTurnAsync<T>(Func<ReplicaMachine, T> work)
    {
        try
        {
            return _closed.IsCancellationRequested ? default : await shared.OwnAsync(work, _closed.Token);
        }
        catch (Exception e) when (e is TimeoutException or OperationCanceledException)
        {
            return default; // The member logs its stall or its end, and the caller asks again.
        }
    }
}

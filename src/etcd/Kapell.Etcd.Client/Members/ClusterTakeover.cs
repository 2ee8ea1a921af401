using Grpc.Core;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Client.Members;

/// <summary>
/// Replaces all members of a running etcd by ordinary membership changes, so that there is one log and one leader throughout. The new
/// members join as learners and are promoted, the old followers are removed, and the old leader hands over and is removed. Each step
/// follows from the leader's member list alone, so an interrupted run can be repeated.
/// </summary>
/// <param name="peerUrls">One peer URL for each new member.</param>
/// <param name="connect">Opens and authenticates a connection to one client URL.</param>
internal sealed class ClusterTakeover(
    IReadOnlyList<string> endpoints, IReadOnlyList<string> peerUrls, Func<string, Task<ClusterAccess>> connect, TimeProvider time,
    TextWriter output) : IDisposable
{
    private const int ComparisonRounds = 3;
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(250);
    private readonly System.Collections.Concurrent.ConcurrentDictionary<string, ClusterAccess> _connections = new();
    private readonly HashSet<string> _said = [];
    private readonly HashSet<ulong> _promoted = []; // by this run, so no client has been told of them
    private IReadOnlyList<Member>? _members;
    private string? _difference;
    private RpcException? _lastFailure;

    /// <summary>True until the new members' data was found equal to the old leader's.</summary>
    public required bool MustCompare { get; set; }

    /// <summary>True to end once all new members vote.</summary>
    public required bool OnlyJoins { get; init; }

    /// <exception cref="TimeoutException">The takeover did not finish in time.</exception>
    /// <exception cref="InvalidDataException">A new member's data differs.</exception>
    public async Task RunAsync(TimeSpan patience, CancellationToken cancellation)
    {
        for (long begun = time.GetTimestamp(); time.GetElapsedTime(begun) < patience;)
        {
            try
            {
                if (await StepAsync(cancellation).ConfigureAwait(false))
                {
                    return;
                }
            }
            catch (DifferenceException e)
            {
                _difference = e.Message;
            }
            catch (RpcException e) when (_members is not null && e.StatusCode != StatusCode.PermissionDenied)
            {
                // The change may have been applied anyway; the next member list shows whether it was.
                cancellation.ThrowIfCancellationRequested();
                Say($"  waiting: {e.Status.Detail}");
                if (e.StatusCode is StatusCode.Unauthenticated or StatusCode.InvalidArgument)
                {
                    Dispose(); // The next step logs in again.
                }
            }

            await Task.Delay(Pause, time, cancellation).ConfigureAwait(false);
        }

        if (_difference is not null)
        {
            throw Refusal(_difference);
        }

        throw new TimeoutException($"not done within {patience.TotalSeconds:0} s; the same command takes it up again");
    }

    public void Dispose()
    {
        foreach (ClusterAccess connection in _connections.Values)
        {
            connection.Dispose();
        }

        _connections.Clear();
    }

    private static RpcException NotYet(string reason) => new(new Status(StatusCode.Unavailable, reason));

    private bool IsNew(Member member) => member.PeerURLs.Intersect(peerUrls).Any();

    private void Say(string line)
    {
        if (_said.Add(line))
        {
            output.WriteLine(line);
        }
    }

    /// <returns>True if nothing is left to do.</returns>
    private async Task<bool> StepAsync(CancellationToken cancellation)
    {
        IEnumerable<string> urls = endpoints.Union(_members?.SelectMany(static member => member.ClientURLs) ?? []);
        Contact[] alive = [.. (await Task.WhenAll(urls.Select(u => ProbeAsync(u, cancellation))).ConfigureAwait(false)).OfType<Contact>()];
        Contact leader = alive.Where(static c => !c.Status.IsLearner).MaxBy(static c => (c.Status.Term, c.Leads))
            ?? throw _lastFailure ?? NotYet("only learners answer");
        _members = await leader.Access.MembersAsync(isLinearizable: false, cancellation).ConfigureAwait(false);
        if (!leader.Leads)
        {
            throw NotYet("looking for the leader");
        }

        if (_difference is not null)
        {
            // A voter with other data could win an election, and would then send that data to etcd's members.
            Member voter = _members.FirstOrDefault(member => _promoted.Contains(member.ID)) ?? throw Refusal(_difference);
            Say($"removing {voter.Name} again, because the new members' data differs");
            await leader.Access.RemoveAsync(voter.ID, cancellation).ConfigureAwait(false);
            return false;
        }

        CheckSides(alive, _members);
        if (!await JoinAsync(leader.Access, _members, cancellation).ConfigureAwait(false))
        {
            return false;
        }

        Member[] old = [.. _members.Where(member => !IsNew(member))];
        Contact[] successors = [.. _members.Where(IsNew).Select(member => Array.Find(alive, c => c.Status.Member == member.ID)
            ?? throw NotYet($"{member.Name} does not answer at {string.Join(',', member.ClientURLs)}"))];
        if (old.Any(member => member.ID == leader.Status.Member))
        {
            bool hasAuthStatus = old.All(member => alive.Any(c => c.Status.Member == member.ID && c.HasAuthStatus));
            await VerifyAsync(leader, successors, hasAuthStatus, cancellation).ConfigureAwait(false);
        }
        else if (old.Length > 0 && MustCompare)
        {
            Say("warning: a new member leads already, so this run compares no hashes. The old members keep their files");
        }

        if (old.Length == 0 || OnlyJoins)
        {
            string served = string.Join(',', _members.Where(IsNew).SelectMany(static member => member.ClientURLs));
            Say($"{(old.Length == 0 ? "taken over" : "joined")}: the new members serve at {served}");
            if (old.Length > 0)
            {
                Say("  next: move the clients, and soon run this again without --only-join. If etcd's leader fails until then, writes may "
                    + "wait for its return");
            }

            return true;
        }

        // A member that is down goes first, because its removal only lowers the quorum.
        if (old.Where(m => m.ID != leader.Status.Member).MinBy(m => alive.Any(c => c.Status.Member == m.ID)) is { } follower)
        {
            Say($"removing {follower.Name} ({ReplacementPlan.Hex(follower.ID)})");
            await leader.Access.RemoveAsync(follower.ID, cancellation).ConfigureAwait(false);
        }
        else
        {
            Say("moving the leadership to a new member");
            await leader.Access.BeginTransferAsync(successors[0].Status.Member, cancellation).ConfigureAwait(false);
        }

        return false;
    }

    /// <summary>Refuses peer URLs that would keep an etcd, or remove a member of Kapell.</summary>
    private void CheckSides(Contact[] alive, IReadOnlyList<Member> members)
    {
        foreach (Member member in members)
        {
            if (Array.Find(alive, c => c.Status.Member == member.ID) is { } contact && contact.RunsEtcd == IsNew(member))
            {
                throw new InvalidDataException($"{member.Name} reports the version {contact.Status.Version}. --peer-urls must name all "
                    + "members that run Kapell, and no others; those must run etcd 3.4 or 3.5");
            }
        }
    }

    /// <summary>Takes one step for one new member, because etcd admits one learner at a time.</summary>
    /// <returns>True if all new members vote.</returns>
    private async Task<bool> JoinAsync(ClusterAccess leader, IReadOnlyList<Member> members, CancellationToken cancellation)
    {
        if (members.FirstOrDefault(member => member.IsLearner && IsNew(member)) is { } learner)
        {
            // A member publishes its name only once it has applied the log.
            if (learner.Name.Length == 0)
            {
                throw NotYet($"{learner.PeerURLs[0]} has not caught up; it must run as kapell etcd --follow-etcd");
            }

            Say($"promoting {learner.Name}");
            _promoted.Add(learner.ID);
            await leader.PromoteAsync(learner.ID, cancellation).ConfigureAwait(false);
            return false;
        }

        if (peerUrls.Except(members.SelectMany(static member => member.PeerURLs)).FirstOrDefault() is { } missing)
        {
            Say($"adding {missing} as a learner");
            await leader.AddLearnerAsync([missing], dead: 0, cancellation).ConfigureAwait(false);
            return false;
        }

        return true;
    }

    /// <summary>Proves that each new member is up to date, by a linearizable read, and that it holds the leader's history.</summary>
    private async Task VerifyAsync(Contact leader, Contact[] successors, bool hasAuthStatus, CancellationToken cancellation)
    {
        await Task.WhenAll(successors.Select(c => c.Access.MembersAsync(cancellation))).ConfigureAwait(false);
        if (!MustCompare)
        {
            return;
        }

        foreach (Contact successor in successors)
        {
            await CompareTablesAsync(leader, successor, hasAuthStatus, cancellation).ConfigureAwait(false);
        }

        // By now each member has applied all entries that any had applied at its probe.
        Contact[] all = [leader, .. successors];
        long revision = all.Max(static c => c.Status.Revision);
        EtcdStatus[] statuses = await Task.WhenAll(all.Select(c => c.Access.StatusAsync(cancellation))).ConfigureAwait(false);
        if (statuses.Any(status => status.Revision < revision))
        {
            throw new DifferenceException($"only some members have reached revision {revision} with the same log");
        }

        HashKVResponse[] hashes = await Task.WhenAll(all.Select(c => c.Access.HashAsync(revision, cancellation))).ConfigureAwait(false);
        if (hashes.DistinctBy(static hash => Math.Max(hash.CompactRevision, 0)).Count() > 1)
        {
            throw NotYet("a compaction has disturbed the comparison");
        }

        if (hashes.DistinctBy(static hash => hash.Hash).Count() > 1)
        {
            throw new InvalidDataException($"the members' hashes differ at revision {revision}, so the old ones stay. "
                + "Compare their keys at that revision; if those are equal, add --skip-hash-check. Otherwise: " + WayBack());
        }

        MustCompare = false;
        Say($"the new members have the leader's hash at revision {revision}, and its users, roles and leases");
    }

    /// <summary>Users, roles and leases cannot be read at a revision, so a difference counts only if it lasts for several rounds.</summary>
    private static async Task CompareTablesAsync(Contact leader, Contact successor, bool hasAuthStatus, CancellationToken cancellation)
    {
        string[] lasting = [];
        for (int round = 0; round < ComparisonRounds; round++)
        {
            HashSet<string> expected = await leader.Access.DescribeAsync(hasAuthStatus, cancellation).ConfigureAwait(false);
            HashSet<string> found = await successor.Access.DescribeAsync(hasAuthStatus, cancellation).ConfigureAwait(false);
            IEnumerable<string> differences = expected.Except(found).Select(static fact => $"only etcd has {fact}")
                .Concat(found.Except(expected).Select(static fact => $"only a new member has {fact}"));
            lasting = [.. round == 0 ? differences : differences.Intersect(lasting)];
            if (lasting.Length == 0)
            {
                return;
            }
        }

        throw new DifferenceException(lasting[0]);
    }

    private InvalidDataException Refusal(string difference) => new($"{difference}, so the old members stay\n  next: {WayBack()}");

    private string WayBack()
    {
        string[] removals = [.. (_members ?? []).Where(IsNew).Select(static m => $"etcdctl member remove {ReplacementPlan.Hex(m.ID)}")];
        string first = removals.Length == 0 ? ""
            : $"new members still vote, so move their clients back and run {string.Join(" and ", removals)}. Only then ";
        return first + "stop the new members, and empty their data directories. Restart etcd's members with --snapshot-count=1, so that "
            + "they send their database in place of their log, and join again";
    }

    private async Task<Contact?> ProbeAsync(string url, CancellationToken cancellation)
    {
        try
        {
            ClusterAccess access = _connections[url] = _connections.GetValueOrDefault(url) ?? await connect(url).ConfigureAwait(false);
            return new Contact(access, await access.StatusAsync(cancellation).ConfigureAwait(false));
        }
        catch (RpcException e)
        {
            _lastFailure = e;
            _connections.TryRemove(url, out ClusterAccess? failed);
            failed?.Dispose();
            return null;
        }
    }

    private sealed class DifferenceException(string difference) : Exception(difference);

    private sealed record Contact(ClusterAccess Access, EtcdStatus Status)
    {
        public bool Leads => Status.Member == Status.Leader;

        public bool HasAuthStatus => Status.Version.Split('.') is not ["3", "4", ..];

        public bool RunsEtcd => Status.Version.Split('.') is ["3", "4" or "5", ..];
    }
}

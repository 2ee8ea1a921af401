using System.Collections.Concurrent;
using System.Net;
using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Raft;
using Role = Kapell.Raft.Role;

namespace Kapell.Etcd.Server.Peers;

/// <summary>
/// The operations that need leader-only state: lease expiry times and a learner's progress. They run locally on the leader and are
/// forwarded to it otherwise.
/// </summary>
/// <remarks>etcd: server/lease/leasehttp, server/etcdserver/api/etcdhttp/peer.go</remarks>
public sealed class LeaderCalls
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(50);

    // Timeout for a response on the peer stream, where it can be lost silently. The request is then repeated over HTTP, which reports
    // failures.
    private static readonly TimeSpan StreamPatience = TimeSpan.FromSeconds(1);

    // etcd: server/etcdserver/server.go readyPercentThreshold
    private const double ReadyShare = 0.9;

    private readonly ReplicaClient _replica;
    private readonly SharedStore _shared;
    private readonly PeerTransport? _transport;
    // Keyed by error text, a small set.
    private readonly ConcurrentDictionary<string, long> _failedPromotions = new(StringComparer.Ordinal);
    private readonly ForwardedRenewals _forwarded;
    private volatile Question? _question; // The request on the peer stream that awaits its response.
    private ulong _lastQuestion;
    private long _promotions;

    /// <param name="firstQuestion">A random first request ID, so that a late response to an earlier run matches no current request.</param>
    internal LeaderCalls(ReplicaClient replica, SharedStore shared, PeerTransport? transport, ulong firstQuestion)
    {
        (_replica, _shared, _transport, _lastQuestion) = (replica, shared, transport, firstQuestion);
        _forwarded = new ForwardedRenewals(AskToRenewAsync);
    }

    /// <summary>Renews a lease at the leader for a client of this member. The reply carries this member's header.</summary>
    public Task<(EtcdError? Error, LeaseKeepAliveResponse? Reply)> RenewAsync(long id, CancellationToken cancellation) =>
        ByLeaderAsync(() => RenewHereAsync(id, cancellation), _ => ForwardAsync(id, cancellation), cancellation);

    /// <summary>Gets a lease's granted and remaining TTL from the leader, and its keys if requested.</summary>
    public Task<(EtcdError? Error, LeaseTimeToLiveResponse? Reply)> TimesAsync(LeaseTimeToLiveRequest request,
        CancellationToken cancellation) =>
        ByLeaderAsync(
            () => TimesHereAsync(request, cancellation),
            leader => AskTimesAsync(leader, request, cancellation), cancellation);

    /// <summary>Has the leader promote a learner to voter, if the learner has caught up.</summary>
    public Task<(EtcdError? Error, MemberPromoteResponse? Reply)> PromoteAsync(ulong id, CancellationToken cancellation) => ByLeaderAsync(
        () => PromoteHereAsync(id, cancellation),
        leader => AskAsync(
            leader, PeerProtocol.PromotePath + HexId.Of(id), new MemberPromoteRequest { ID = id }, MemberPromoteResponse.Parser,
            cancellation),
        cancellation);

    /// <summary>
    /// Renews one lease on the leader, for a local client or a follower that predates <see cref="PeerProtocol.RenewalsPath"/>.
    /// </summary>
    internal async Task<(EtcdError? Error, LeaseKeepAliveResponse? Reply)> RenewHereAsync(long id, CancellationToken cancellation)
    {
        LeaseRenewal renewal = await RenewByLeaderAsync([id], cancellation);
        return renewal.Error is not null ? (renewal.Error, null) : (null, Renewed(id, renewal.Ttls[0], renewal.Revision));
    }

    /// <summary>Renews a follower's batch of leases on the leader.</summary>
    internal async Task<(EtcdError? Error, LeasesRenewed? Reply)> RenewHereAsync(LeasesRenewal request, CancellationToken cancellation)
    {
        LeaseRenewal renewal = await RenewByLeaderAsync([.. request.Ids], cancellation);
        return renewal.Error is not null ? (renewal.Error, null) : (null, new LeasesRenewed { Ttls = { renewal.Ttls } });
    }

    private async Task<LeaseRenewal> RenewByLeaderAsync(long[] ids, CancellationToken cancellation)
    {
        LeaseRenewal renewal = await _replica.RenewLeasesAsync(ids, cancellation);

        // A leader that was deposed without noticing, perhaps after a pause, must not confirm a renewal. A renewal before the next election
        // is safe, because the new leader restarts every TTL. The barrier also succeeds on a follower, so check role and term afterwards.
        // etcd: server/etcdserver/v3_server.go ensureLeadership
        bool deposed = renewal is { Error: null, Proven: false }
            && (await _replica.ReadBarrierAsync(cancellation, prompt: true) is not null
                || _shared.Reading(() => _shared.Replica.Raft.Role != Role.Leader || _shared.Replica.Raft.Term != renewal.Term));
        return deposed ? LeaseRenewal.Refused(EtcdError.NotLeader) : renewal;
    }

    private LeaseKeepAliveResponse Renewed(long id, long ttl, long revision) =>
        new() { Header = _shared.Header.ToMessage(revision), ID = id, TTL = ttl };

    private async Task<(EtcdError? Error, LeaseKeepAliveResponse? Reply, HttpStatusCode Code)> ForwardAsync(long id,
        CancellationToken cancellation)
    {
        (EtcdError? error, LeaseKeepAliveResponse? reply) = await _forwarded.RenewAsync(id, cancellation);
        return (error, reply, HttpStatusCode.OK);
    }

    // Returns NotLeader for every failure that the caller should retry.
    private async Task<(EtcdError? Error, LeaseKeepAliveResponse[] Replies)> AskToRenewAsync(long[] ids)
    {
        MemberId leader = _shared.Replica.Raft.Leader;
        if (leader.IsNone || leader == _shared.Replica.Raft.Id)
        {
            return (EtcdError.NotLeader, []);
        }

        // The header carries this member's revision from before the renewal.
        // etcd: server/etcdserver/api/v3rpc/lease.go leaseKeepAlive
        long revision = _shared.Reading(() => _shared.Store.Revision);
        LeasesRenewal request = new() { Ids = { ids } };
        LeasesRenewed? reply = await AskOnStreamAsync(leader, request);
        EtcdError? error = reply is { Error.Length: > 0 } ? EtcdError.FromText(reply.Error) : null;
        HttpStatusCode code = error is null ? HttpStatusCode.OK : HttpStatusCode.Conflict;
        if (reply is null && _shared.Replica.Raft.Leader == leader)
        {
            (error, reply, code) = await AskAsync(leader, PeerProtocol.RenewalsPath, request, LeasesRenewed.Parser, CancellationToken.None);
        }

        return code switch
        {
            HttpStatusCode.OK when reply?.Ttls.Count == ids.Length => (null,
                [.. ids.Zip(reply.Ttls, (id, ttl) => Renewed(id, ttl, revision))]),
            HttpStatusCode.Conflict => (error, []),
            HttpStatusCode.NotFound => await AskToRenewEachAsync(leader, ids, revision), // The leader predates batched renewals.
            _ => (EtcdError.NotLeader, []),
        };
    }

    /// <summary>Handles the leader's response to a request sent with <see cref="PeerTransport.TryAsk"/>.</summary>
    internal void Answered(MemberId from, LeasesRenewed answer)
    {
        if (_question is { } question && question.Number == answer.Number && question.Leader == from)
        {
            question.TrySetResult(answer);
        }
    }

    // Allows one request at a time. Returns null if the stream is unusable, the request timed out or the leader changed.
    private async Task<LeasesRenewed?> AskOnStreamAsync(MemberId leader, LeasesRenewal request)
    {
        request.Number = unchecked(++_lastQuestion);
        Question question = new(leader, request.Number);
        _question = question;
        if (!_transport!.TryAsk(leader, request))
        {
            return null;
        }

        long began = _shared.Time.GetTimestamp();
        using ITimer watch = _shared.Time.CreateTimer(
            _ =>
            {
                if (_shared.Replica.Raft.Leader != leader || _shared.Time.GetElapsedTime(began) > StreamPatience)
                {
                    question.TrySetResult(null);
                }
            },
            null, RetryPause, RetryPause);
        return await question.Task;
    }

    private async Task<(EtcdError? Error, LeaseKeepAliveResponse[] Replies)> AskToRenewEachAsync(MemberId leader, long[] ids, long revision)
    {
        var answers = await Task.WhenAll(ids.Select(id => AskAsync(
            leader, PeerProtocol.KeepAlivePath, new LeaseKeepAliveRequest { ID = id }, LeaseKeepAliveResponse.Parser,
            CancellationToken.None)));

        // etcd answers 404 for a lease that does not exist.
        return Array.TrueForAll(answers, a => a.Reply is not null || (a.Code == HttpStatusCode.NotFound && RunsEtcd(leader)))
            ? (null, [.. ids.Zip(answers, (id, a) => Renewed(id, a.Reply?.TTL ?? 0, revision))])
            : (EtcdError.NotLeader, []);
    }

    private bool RunsEtcd(MemberId member) => _transport?.Context.Etcd?.Contains(member) == true;

    private async Task<(EtcdError? Error, LeaseTimeToLiveResponse? Reply, HttpStatusCode Code)> AskTimesAsync(
        MemberId leader, LeaseTimeToLiveRequest request, CancellationToken cancellation)
    {
        if (!RunsEtcd(leader))
        {
            return await AskAsync(leader, PeerProtocol.TimeToLivePath, request, LeaseTimeToLiveResponse.Parser, cancellation);
        }

        (EtcdError? error, EtcdLeaseAnswer? answer, HttpStatusCode code) = await AskAsync(
            leader, PeerProtocol.TimeToLivePath, new EtcdLeaseQuestion { Request = request }, EtcdLeaseAnswer.Parser, cancellation);
        LeaseTimeToLiveResponse? reply = code == HttpStatusCode.NotFound ? new() { ID = request.ID, TTL = -1 } : answer?.Response;
        if (reply is null)
        {
            return (error, null, default);
        }

        reply.Header = _shared.Reading(() => _shared.Header.ToMessage(_shared.Store.Revision));
        return (null, reply, HttpStatusCode.OK);
    }

    internal async Task<(EtcdError? Error, LeaseTimeToLiveResponse? Reply)> TimesHereAsync(LeaseTimeToLiveRequest request,
        CancellationToken cancellation)
    {
        // The read barrier keeps a deposed leader from reporting stale TTLs.
        EtcdError? error = await _replica.ReadBarrierAsync(cancellation);
        if (error is not null)
        {
            return (error, null);
        }

        return _shared.Reading<(EtcdError?, LeaseTimeToLiveResponse?)>(() =>
        {
            if (_shared.Replica.Raft.Role != Role.Leader)
            {
                return (EtcdError.NotLeader, null);
            }

            LeaseTimeToLiveResponse response = new() { Header = _shared.Header.ToMessage(_shared.Store.Revision), ID = request.ID };
            bool found = _shared.Store.Leases.TryGetTimes(request.ID, _shared.NowMilliseconds, out long granted, out long remaining);
            response.GrantedTTL = granted;
            response.TTL = remaining;
            if (found && request.Keys)
            {
                response.Keys.AddRange(_shared.Store.KeysOfLease(request.ID).Select(static k => UnsafeByteOperations.UnsafeWrap(k)));
            }

            return (null, response);
        });
    }

    /// <summary>The number of learners that this member promoted on request while it was leader, since its start.</summary>
    public long Promotions => Interlocked.Read(ref _promotions);

    /// <summary>The counts of refused promotions, by reason.</summary>
    public IEnumerable<(string Reason, long Times)> FailedPromotions =>
        _failedPromotions.OrderBy(static f => f.Key, StringComparer.Ordinal).Select(static f => (f.Key, f.Value));

    internal async Task<(EtcdError? Error, MemberPromoteResponse? Reply)> PromoteHereAsync(ulong id, CancellationToken cancellation)
    {
        (EtcdError? Error, MemberPromoteResponse? Reply) result = await TryPromoteAsync(id, cancellation);
        if (result.Error is null)
        {
            Interlocked.Increment(ref _promotions);
        }
        else if (result.Error != EtcdError.NotLeader)
        {
            _failedPromotions.AddOrUpdate(result.Error.Text, 1, static (_, times) => times + 1);
        }

        return result;
    }

    private async Task<(EtcdError? Error, MemberPromoteResponse? Reply)> TryPromoteAsync(ulong id, CancellationToken cancellation)
    {
        EtcdError? refusal = _shared.Reading(() => JudgePromotion(_shared.Replica, id));
        if (refusal is not null)
        {
            return (refusal, null);
        }

        ApplyOutcome outcome = await _replica.ChangeMembershipAsync(ConfChangeKind.AddVoter, id, null, cancellation);
        if (outcome.Error is not null)
        {
            return (outcome.Error, null);
        }

        MemberPromoteResponse response = new() { Header = _shared.Header.ToMessage(0) };
        response.Members.AddRange(_shared.Reading(() => _shared.Replica.Applier.Members.All.ToArray()));
        return (null, response);
    }

    private static EtcdError? JudgePromotion(ReplicaMachine replica, ulong id)
    {
        if (replica.Raft.Role != Role.Leader)
        {
            return EtcdError.NotLeader;
        }

        Member? member = replica.Applier.Members.Find(id);
        if (member is null)
        {
            return EtcdError.MemberNotFound;
        }

        if (!member.IsLearner)
        {
            return EtcdError.MemberNotLearner;
        }

        RaftStatus status = replica.Raft.Status();
        MemberProgress progress = status.Members.FirstOrDefault(m => m.Id.Value == id);
        return progress.RecentActive && progress.Match.Value >= status.Last.Index.Value * ReadyShare ? null : EtcdError.LearnerNotReady;
    }

    private async Task<(EtcdError? Error, T? Reply)> ByLeaderAsync<T>(
        Func<Task<(EtcdError? Error, T? Reply)>> here, Func<MemberId, Task<(EtcdError? Error, T? Reply, HttpStatusCode Code)>> ask,
        CancellationToken cancellation)
        where T : class
    {
        long begun = _shared.Time.GetTimestamp();
        EtcdError last = EtcdError.NoLeader;
        while (_shared.Time.GetElapsedTime(begun) < Patience)
        {
            MemberId leader = _shared.Replica.Raft.Leader;
            if (leader == _shared.Replica.Raft.Id)
            {
                (EtcdError? error, T? reply) = await here();
                if (error != EtcdError.NotLeader)
                {
                    return (error, reply);
                }
            }
            else if (!leader.IsNone && _transport is not null)
            {
                (EtcdError? error, T? reply, HttpStatusCode code) = await ask(leader);
                if (code is HttpStatusCode.OK or HttpStatusCode.Conflict && error != EtcdError.NotLeader)
                {
                    return (error, reply);
                }

                last = EtcdError.Timeout;
            }

            await Task.Delay(RetryPause, _shared.Time, cancellation);
        }

        return (last, null);
    }

    // Code is OK with a reply, Conflict with the leader's error, or 0 if there was no response.
    private async Task<(EtcdError? Error, T? Reply, HttpStatusCode Code)> AskAsync<T>(
        MemberId leader, string path, IMessage request, MessageParser<T> parser, CancellationToken cancellation)
        where T : class, IMessage<T>
    {
        // Cancel when the leader changes, so that a hung former leader does not block callers.
        using CancellationTokenSource late = new(Patience, _shared.Time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, cancellation);
        await using ITimer watch = _shared.Time.CreateTimer(
            _ =>
            {
                if (_shared.Replica.Raft.Leader != leader)
                {
                    late.Cancel();
                }
            },
            null, RetryPause, RetryPause);
        foreach (string url in _transport!.UrlsOf(leader.Value))
        {
            try
            {
                using HttpRequestMessage message = _transport.Context.Request(HttpMethod.Post, url, path, leader);
                message.Content = new ByteArrayContent(request.ToByteArray());
                using HttpResponseMessage response = await _transport.Context.Client.SendAsync(message, either.Token);
                byte[] body = await response.Content.ReadAsByteArrayAsync(either.Token);
                return response.StatusCode == HttpStatusCode.OK
                    ? (null, parser.ParseFrom(body), HttpStatusCode.OK)
                    : (EtcdError.FromText(System.Text.Encoding.UTF8.GetString(body)), null, response.StatusCode);
            }
            catch (Exception e) when (e is HttpRequestException or InvalidProtocolBufferException)
            {
                // Try the next URL; after the last one the caller retries.
                continue;
            }
            catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
            {
                break;
            }
        }

        return (null, null, default);
    }

    private sealed class Question(MemberId leader, ulong number) : TaskCompletionSource<LeasesRenewed?>
    {
        public MemberId Leader => leader;

        public ulong Number => number;
    }
}

using Google.Protobuf;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Mvcc.Auth;
using Kapell.Raft;

namespace Kapell.Etcd.Replica.Host;

/// <summary>The interface of a replica for the gRPC services: proposals, read barriers and lease renewals.</summary>
public sealed class ReplicaClient
{
    private readonly TurnTaker _turns;
    private ulong _nextRequest;

    // Request IDs start at a random number, so entries proposed before a restart are not mistaken for new requests.
    internal ReplicaClient(TurnTaker turns, int learnersMax, Prng prng) =>
        (_turns, LearnersMax, _nextRequest) = (turns, learnersMax, prng.NextUInt64() | 1);

    /// <summary>The maximum number of learners. It is written into the log entry that adds a learner.</summary>
    public int LearnersMax { get; }

    /// <summary>Proposes a command and waits until this member has applied it. The request must not be modified afterwards.</summary>
    /// <param name="prompt">
    /// True to run the caller's continuation inline within the replica's turn. It must then only send the response, without locks, waits or
    /// loops.
    /// </param>
    public Task<ApplyOutcome> ProposeAsync(
        CommandKind kind, IMessage request, CancellationToken cancellation, Caller caller = default, bool prompt = false)
    {
        if (cancellation.IsCancellationRequested)
        {
            return Task.FromCanceled<ApplyOutcome>(cancellation);
        }

        if (_turns.RefusesProposals)
        {
            return Task.FromResult(new ApplyOutcome(EtcdError.TooManyRequests, null));
        }

        Command command = new(Interlocked.Increment(ref _nextRequest), kind, request) { Caller = caller };
        InlineContinuations.Outcome<ApplyOutcome> outcome = new(prompt ? _turns.Answers : null);
        Propose(new Proposal(command.Id, command.Encode(), outcome) { Command = command, Client = cancellation });
        return outcome.Task;
    }

    /// <summary>
    /// Proposes a membership change for one member and waits until this member has applied it. The outcome has no reply; it has an error if
    /// the change was refused or timed out.
    /// </summary>
    public Task<ApplyOutcome> ChangeMembershipAsync(ConfChangeKind kind, ulong member, Member? entry, CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        ulong id = Interlocked.Increment(ref _nextRequest);
        ConfChange change = ConfChange.Of(kind, new MemberId(member),
            new MembershipContext(id, entry) { LearnersMax = LearnersMax }.Encode());
        InlineContinuations.Outcome<ApplyOutcome> outcome = new(null);
        Propose(new Proposal(id, change.Encode(), outcome) { Change = change, Client = cancellation });
        return outcome.Task;
    }

    /// <summary>
    /// Waits until the local store has applied every write acknowledged anywhere before this call (ReadIndex). Returns the error, or null.
    /// </summary>
    /// <param name="prompt">True to run the caller's continuation inline within the replica's turn; it must be short.</param>
    public Task<EtcdError?> ReadBarrierAsync(CancellationToken cancellation, bool prompt = false)
    {
        if (cancellation.IsCancellationRequested)
        {
            return Task.FromCanceled<EtcdError?>(cancellation);
        }

        InlineContinuations.Outcome<EtcdError?> outcome = new(prompt ? _turns.Answers : null);
        _turns.Post(outcome);
        if (_turns.IsStopping)
        {
            outcome.TrySetResult(EtcdError.Stopped);
        }

        return outcome.Task;
    }

    /// <summary>
    /// Renews leases; see <see cref="ReplicaMachine.RenewLease"/>. The caller's continuation runs inline and must be short.
    /// </summary>
    internal Task<LeaseRenewal> RenewLeasesAsync(long[] ids, CancellationToken cancellation)
    {
        if (cancellation.IsCancellationRequested)
        {
            return Task.FromCanceled<LeaseRenewal>(cancellation);
        }

        InlineContinuations.Outcome<LeaseRenewal> outcome = new(_turns.Answers);
        _turns.Post(new Renewal(ids, outcome));
        if (_turns.IsStopping)
        {
            outcome.TrySetResult(LeaseRenewal.Refused(EtcdError.Stopped));
        }

        return outcome.Task;
    }

    // The replica completes the proposal's outcome when it is applied, when it times out, or when the member stops.
    private void Propose(Proposal proposal)
    {
        _turns.Post(proposal);
        if (_turns.IsStopping)
        {
            proposal.Outcome.Set(new ApplyOutcome(EtcdError.Stopped, null));
        }
    }
}

using Kapell.Base;
using Kapell.Raft;
using Kapell.Sim.Checks;
using Kapell.Sim.World;

namespace Kapell.Sim.Faults;

/// <summary>
/// Simulates an operator who changes the membership one step at a time, retrying each step until it is applied: removes a wiped or a live
/// member, or adds a learner on an empty disk and promotes it.
/// </summary>
internal sealed class MembershipTask(Simulation sim, Prng prng)
{
    private const int MembersMax = 7;
    private readonly Queue<(ConfChangeKind Kind, int Member)> _plan = new();

    // The members that have applied the current configuration, each with its last log index at that time.
    private readonly Dictionary<MemberId, LogIndex> _informed = [];
    private ConfState _configuration = ConfState.Empty;
    private Operation? _asked;
    private bool _ended;

    public bool IsIdle => _plan.Count == 0;

    public void Begin() => Later();

    public void End() => _ended = true;

    /// <summary>True if no change is under way, and the cluster would survive the loss of this member's disk.</summary>
    public bool CanSpare(int number) => IsIdle && sim.Leader is { } leader && CanBeSpared(leader.Replica.Raft.ConfState, number);

    /// <summary>Replaces a member by a new one, in the order of <see cref="Lifecycle.Joining"/>.</summary>
    public void Replace(int number)
    {
        int successor = sim.NextNumber;
        _plan.Enqueue((ConfChangeKind.AddLearner, successor));
        _plan.Enqueue((ConfChangeKind.Remove, number));
        _plan.Enqueue((ConfChangeKind.AddVoter, successor));
    }

    private void Later() => sim.EventQueue.In(prng.NextInt(50, 800) * 1000L, () =>
    {
        Step();
        Later();
    });

    private void Step()
    {
        LookWhoIsInformed();
        if (sim.Options.MarksStarts && prng.Chance(0.2) && sim.Running.ToArray() is { Length: > 0 } running)
        {
            sim.Member(running[prng.NextInt(0, running.Length)].Number)!.KeepCopy();
        }

        if (_plan.Count == 0)
        {
            if (!_ended && prng.Chance(0.2))
            {
                Plan();
            }

            return;
        }

        if (_asked is { State: OperationState.Pending } || sim.Leader is not { } leader)
        {
            return;
        }

        (ConfChangeKind kind, int number) = _plan.Peek();
        if (IsSo(leader, kind, number))
        {
            Done(kind, number);
            return;
        }

        if (kind == ConfChangeKind.AddVoter && !HasCaughtUp(leader, number))
        {
            return;
        }

        Kapell.Etcd.Protocol.Member? entry = kind == ConfChangeKind.AddLearner ? SimMember.Entry(number, learner: true) : null;
        _asked = sim.Clients.Change(leader.Number, kind, number, entry);
    }

    private void Plan()
    {
        bool keepsVoters = sim.Options.KeepVoters > 0; // Then the leader picks the voters, and some learners stay learners.
        if (sim.Leader is not { } leader || leader.Replica.Raft.ConfState is not { IsJoint: false } conf
            || (conf.Learners.Length > 0 && !keepsVoters))
        {
            return;
        }

        int voters = conf.Voters.Length;
        int victim = (int)conf.Voters[prng.NextInt(0, voters)].Value;
        bool replaces = voters >= 3 && prng.Chance(0.6) && CanBeSpared(conf, victim);
        if (replaces)
        {
            switch (prng.NextInt(0, 3))
            {
                case 0:
                    sim.Wipe(victim);
                    break;
                case 1:
                    // A flipped bit in unacknowledged data looks like one in acknowledged data, so the member may refuse to start.
                    sim.Crash(victim).Garble();
                    sim.Start(victim, mayRefuse: true);
                    break;
                case 2 when sim.HasOlderCopy(victim):
                    sim.StartOnCopy(victim);
                    break;
            }

            _plan.Enqueue((ConfChangeKind.Remove, victim));
        }

        if (replaces || voters + conf.Learners.Length < MembersMax)
        {
            int number = sim.NextNumber;
            _plan.Enqueue((ConfChangeKind.AddLearner, number));
            if (!keepsVoters)
            {
                _plan.Enqueue((ConfChangeKind.AddVoter, number));
            }
        }
    }

    private void LookWhoIsInformed()
    {
        if (sim.Leader is not { } leader)
        {
            return;
        }

        ConfState conf = leader.Replica.Raft.ConfState;
        if (!conf.Equals(_configuration))
        {
            _configuration = conf;
            _informed.Clear();
        }

        foreach (MemberProcess process in sim.Running.Where(p => p.Replica.Raft.ConfState.Equals(conf)))
        {
            _informed.TryAdd(new((ulong)process.Number), process.Replica.Raft.LastIndex);
        }
    }

    /// <summary>
    /// True if the victim's disk can be destroyed without losing the cluster. As in etcd's Raft, and unlike thesis §4.1, a member uses a
    /// configuration only once it has applied it. Until a majority of the remaining voters has durably committed the newest one, they may
    /// still need the victim, so an operator has to wait. The commit index is flushed only together with entries: it is durable once the
    /// member's log has grown again.
    /// </summary>
    private bool CanBeSpared(ConfState conf, int victim) =>
        conf.Equals(_configuration)
        && conf.Voters.Count(id => id.Value != (ulong)victim
            && _informed.TryGetValue(id, out LogIndex length)
            && sim.Member((int)id.Value)?.Process is { Ended: false } process
            && process.Replica.Raft.ConfState.Equals(conf)
            && process.Replica.Raft.Status().Durable > length) > conf.Voters.Length / 2;

    private static bool IsSo(MemberProcess leader, ConfChangeKind kind, int number)
    {
        ConfState conf = leader.Replica.Raft.ConfState;
        MemberId id = new((ulong)number);
        return kind switch
        {
            ConfChangeKind.Remove => !conf.IsMember(id),
            ConfChangeKind.AddVoter => conf.Voters.Contains(id),
            _ => conf.IsMember(id),
        };
    }

    // A learner is ready when it has 90% of the leader's log. etcd: server/etcdserver/server.go isLearnerReady
    private static bool HasCaughtUp(MemberProcess leader, int number) =>
        leader.Replica.Raft.Status().Members.FirstOrDefault(m => m.Id.Value == (ulong)number) is { Match.Value: > 0 } progress
        && progress.Match.Value >= leader.Replica.Raft.LastIndex.Value * 9 / 10;

    private void Done(ConfChangeKind kind, int number)
    {
        _plan.Dequeue();
        _asked = null;
        if (kind == ConfChangeKind.AddLearner && sim.Member(number) is null)
        {
            sim.Join(number);
        }
        else if (kind == ConfChangeKind.Remove)
        {
            // A removed member stops a little later, notified by its peers or turned off by an operator.
            sim.EventQueue.In(prng.NextInt(100, 3000) * 1000L, () =>
            {
                SimMember member = sim.Member(number)!;
                member.IsRemoved = true;
                member.Process?.End();
            });
        }
    }
}

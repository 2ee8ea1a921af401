using Kapell.Etcd.Protocol;
using Kapell.Raft;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>The leader's view of which members are responsive and which learners are caught up. Time is counted in ticks.</summary>
/// <param name="electionTicks">The election timeout. A live member responds within one, so silence for two makes it unresponsive.</param>
internal sealed class MemberHealth(int electionTicks)
{
    // A learner is caught up at 90% of the log, as in etcd. A tenth of a long log is many entries, so the lag has an absolute limit too.
    // etcd: server/etcdserver/server.go readyPercentThreshold
    private const double ReadyShare = 0.9;
    private const ulong EntriesBehindMax = 5000;

    private readonly Dictionary<MemberId, ulong> _readySince = [];
    private readonly Dictionary<MemberId, ulong> _heard = [];
    private ulong _ticks;

    /// <summary>Discards all observations.</summary>
    public void Forget()
    {
        _readySince.Clear();
        _heard.Clear();
        _ticks = 0;
    }

    /// <summary>Updates the observations; the leader calls it once per tick.</summary>
    public void Look(RaftStatus status, MemberRegistry members)
    {
        _ticks++;
        foreach (MemberProgress progress in status.Members.Where(static p => p.RecentActive))
        {
            _heard[progress.Id] = _ticks;
        }

        foreach (MemberProgress learner in status.Members.Where(static p => p.IsLearner))
        {
            if (IsReady(learner, status, members.Find(learner.Id.Value)))
            {
                _readySince.TryAdd(learner.Id, _ticks);
            }
            else
            {
                _readySince.Remove(learner.Id);
            }
        }
    }

    /// <summary>The ticks for which a learner has been continuously caught up; null if it is not caught up.</summary>
    public ulong? KeptUpFor(MemberId learner) => _readySince.TryGetValue(learner, out ulong since) ? _ticks - since : null;

    /// <summary>Restarts the time for which a learner has been caught up.</summary>
    public void BeginAgain(MemberId learner) => _readySince.Remove(learner);

    public bool IsHeard(MemberId member) => SilentFor(member) <= 2 * (ulong)electionTicks && _heard.ContainsKey(member);

    /// <summary>The ticks since the member last responded, or since observation began.</summary>
    public ulong SilentFor(MemberId member) => _ticks - _heard.GetValueOrDefault(member);

    /// <summary>True if a majority of these voters is responsive, counting this member.</summary>
    public bool HearsMajority(IReadOnlyCollection<MemberId> voters, MemberId self) =>
        voters.Count(v => v == self || IsHeard(v)) > voters.Count / 2;

    // A member publishes its name when it first starts, so a learner without a name has never run.
    private bool IsReady(MemberProgress learner, RaftStatus status, Member? member) =>
        member is { Name.Length: > 0 } && IsHeard(learner.Id) && learner.State == ProgressState.Replicate
        && learner.Match.Value >= status.Last.Index.Value * ReadyShare && status.Last.Index - learner.Match <= EntriesBehindMax;
}

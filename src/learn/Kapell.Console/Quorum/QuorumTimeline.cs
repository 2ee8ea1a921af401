namespace Kapell.WebConsole.Quorum;

/// <summary>An entry in the store's timeline: an election, a member failure or recovery, or a partition.</summary>
/// <param name="At">The time at which the change was first observed.</param>
/// <param name="Kind"><c>leader</c>, <c>leaderless</c>, <c>gone</c>, <c>back</c>, <c>cut</c> or <c>healed</c>.</param>
/// <param name="Members">The names of the affected members.</param>
/// <param name="Term">For <c>leader</c>: the new Raft term.</param>
/// <param name="Milliseconds">For <c>leader</c>: how long the store had no leader.</param>
internal sealed record Moment(DateTimeOffset At, string Kind, IReadOnlyList<string> Members, ulong Term = 0, long Milliseconds = 0);

/// <summary>Builds the store's timeline by comparing successive <see cref="QuorumFacts"/>. Not safe for concurrent use.</summary>
internal sealed class QuorumTimeline
{
    private const int MomentsMax = 50;
    private readonly List<Moment> _moments = [];
    private QuorumFacts? _last;
    private DateTimeOffset? _leaderlessSince;

    public IReadOnlyList<Moment> Moments => [.. _moments];

    public void Note(QuorumFacts now, DateTimeOffset at)
    {
        if (_last is { } last)
        {
            NoteMembers(last, now, at);
            NoteCuts(last, now, at);
            NoteLeader(last, now, at);
        }

        _last = now;
        _moments.RemoveRange(0, Math.Max(0, _moments.Count - MomentsMax));
    }

    private void NoteMembers(QuorumFacts last, QuorumFacts now, DateTimeOffset at)
    {
        foreach (Member member in now.Members)
        {
            if (last.Members.FirstOrDefault(m => m.Name == member.Name) is { } before && before.Answers != member.Answers)
            {
                _moments.Add(new Moment(at, member.Answers ? "back" : "gone", [member.Name]));
            }
        }
    }

    private void NoteCuts(QuorumFacts last, QuorumFacts now, DateTimeOffset at)
    {
        if (now.Cuts.Count == 0 && last.Cuts.Count > 0)
        {
            _moments.Add(new Moment(at, "healed", []));
        }

        _moments.AddRange(now.Cuts.Skip(last.Cuts.Count).Select(c => new Moment(at, "cut", c)));
    }

    private void NoteLeader(QuorumFacts last, QuorumFacts now, DateTimeOffset at)
    {
        if (now.Leader == last.Leader)
        {
            return;
        }

        if (now.Leader.Length == 0)
        {
            _leaderlessSince = at;
            _moments.Add(new Moment(at, "leaderless", [last.Leader]));
            return;
        }

        long gap = _leaderlessSince is { } since ? (long)(at - since).TotalMilliseconds : 0;
        _leaderlessSince = null;
        _moments.Add(new Moment(at, "leader", [now.Leader], now.Term, gap));
    }
}

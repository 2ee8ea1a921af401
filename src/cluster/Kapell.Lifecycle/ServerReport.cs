namespace Kapell.Lifecycle;

/// <summary>The state of one server's etcd member.</summary>
/// <param name="Votes">False for a learner.</param>
/// <param name="Follows">True if the member answers and, as far as a leader exists, keeps up with its log.</param>
internal sealed record ServerFacts(string Name, bool Votes, bool Answers, bool Follows, bool Leads);

/// <summary>The servers of a cluster, and how many may fail. Each write needs a majority of the voters; learners do not count.</summary>
internal sealed record ServerReport(IReadOnlyList<ServerFacts> Servers, bool HasQuorum)
{
    private const string Invite = "kapell invite --control-plane";

    /// <summary>The number of revisions that a learner may lag: more than a busy cluster writes while the members are asked.</summary>
    private const long LearnerLagMax = 20_000;

    /// <summary>See <see cref="ClusterStatus.OutdatedKeys"/>.</summary>
    public Refuse? OutdatedKeys { get; init; }

    public bool IsWell => HasQuorum && Servers.All(static s => s.Follows || !s.Votes);

    /// <summary>The number of voters that may fail before writes stop; negative if they have stopped.</summary>
    public int Spare => HasQuorum ? Following - Majority : -1;

    /// <summary>The lines for <c>kapell status</c>: the voters, how many may still fail, and how to improve that.</summary>
    public IReadOnlyList<string> Lines
    {
        get
        {
            if (OutdatedKeys is { } outdated)
            {
                return [$"{outdated.Why}\n  next: {outdated.Next}"];
            }

            string voters = NamesOf(static s => s.Votes), copies = NamesOf(static s => !s.Votes);
            string have = Servers.Count - Voters == 1 ? "has a copy" : "have copies";
            string roles = $"{voters} {(Voters == 1 ? "votes" : "vote")}{(copies.Length > 0 ? $"; {copies} {have}" : "")}";
            return Servers.Count > 1 ? [roles, HasQuorum ? Outlook(voters) + Troubles : $"{Troubles}; {Outlook(voters)}"[2..]]
                : [$"one: when this machine is lost, so is the cluster. With three servers any one may fail: {Invite}"];
        }
    }

    /// <summary>The servers that do not answer or follow, as the end of a sentence; empty for none.</summary>
    public string Troubles => (NamesOf(static s => !s.Answers) is { Length: > 0 } silent ? $"; {silent} not answering" : "")
        + (NamesOf(static s => s.Answers && !s.Follows) is { Length: > 0 } stuck ? $"; {stuck} not following the leader's log" : "");

    private int Voters => Servers.Count(static s => s.Votes);

    private int Following => Servers.Count(static s => s.Votes && s.Follows);

    private int Majority => (Voters / 2) + 1;

    /// <summary>Uses the best member list there is. Without any, a server that does not answer is assumed to vote.</summary>
    public static ServerReport Of(Facts facts)
    {
        MemberAnswer[] answers = [.. facts.Survey.All.Where(facts.IsOurs)];
        MemberAnswer? quorum = facts.Quorum, listing = quorum ?? answers.FirstOrDefault(static a => a.Members.Count > 0);
        ServerFacts Describe(string name, bool isLearner, MemberAnswer? answer) => new(name, !isLearner, answer is not null,
            answer is not null && (quorum is null || (isLearner ? quorum.Revision - answer.Revision < LearnerLagMax : answer.HasQuorum)),
            answer is { Leads: true, HasQuorum: true });
        IEnumerable<ServerFacts> servers =
            listing?.Members.Select(m => Describe(m.Label, m.IsLearner, Array.Find(answers, a => a.Id == m.Id)))
            ?? facts.Record.Servers.Select(s => (s.Name, Answer: Array.Find(answers, a => a.Name == s.Name)))
                .Select(s => Describe(s.Name, s.Answer is { IsLearner: true }, s.Answer));
        return new ServerReport([.. servers.OrderBy(static s => s.Name, StringComparer.Ordinal)], quorum is not null)
        {
            OutdatedKeys = ClusterStatus.OutdatedKeys(facts),
        };
    }

    /// <summary>An explanation if stopping the server would lose the quorum; otherwise null.</summary>
    public string? WhyNotStop(string name) =>
        Servers.Count > 1 && Spare == 0 && Servers.Any(s => s.Name == name && s is { Votes: true, Follows: true })
            ? $"without {name} {Following - 1} of {Voters} voting servers would be left, which is no majority: nobody could change the "
                + "cluster, and the other servers' API would stop"
            : null;

    /// <summary>An explanation if the servers that remain after a removal would have no majority; otherwise null.</summary>
    public string? WhyNotRemove(string name)
    {
        ServerReport rest = this with { Servers = [.. Servers.Where(s => s.Name != name)] };
        bool hasHeir = rest.Voters == 0 && rest.Servers.Any(static s => s.Follows); // a learner takes over from the only voter
        return rest.Voters == Voters || rest.Spare >= 0 || hasHeir ? null
            : $"without {name} {rest.Following} of {rest.Voters} voting servers would answer, which is no majority";
    }

    private string Outlook(string voters)
    {
        if (HasQuorum && Voters == 1)
        {
            return $"when {voters} is lost, the cluster stops. With a third server any one may fail: {Invite}";
        }

        if (Spare >= 0)
        {
            return $"{Spare} of them may {(Following < Voters ? "still " : "")}fail";
        }

        return HasQuorum ? "this server does not reach a majority of them, so it cannot tell how many may fail"
            : Following >= Majority ? "none leads: an election may be under way, or port 2380 blocked"
            : $"{Following} of {Voters} voters are no majority: nothing can be changed until one is back. If they are lost for good: "
                + "kapell recover";
    }

    private string NamesOf(Func<ServerFacts, bool> which) =>
        string.Join(", ", Servers.Where(which).Select(static s => s.Name + (s.Leads ? " (leads)" : "")));
}

using Kapell.Etcd.Client;

namespace Kapell.Cluster.Servers;

/// <summary>The state of one server's etcd member.</summary>
/// <param name="Votes">False for a learner.</param>
internal sealed record ServerFacts(string Name, bool Votes, bool IsAlive, bool Leads);

/// <summary>The servers of a cluster, and how many may fail. Each write needs a majority of the voters; learners do not count.</summary>
internal sealed record ServerReport(IReadOnlyList<ServerFacts> Servers)
{
    private const string Invite = "kapell invite --control-plane";

    private int Voters => Servers.Count(static s => s.Votes);

    private int Living => Servers.Count(static s => s.Votes && s.IsAlive);

    private int Quorum => (Voters / 2) + 1;

    /// <summary>True if every voter is reachable and there is a leader.</summary>
    public bool IsWell => Living == Voters && Servers.Any(static s => s.Leads);

    /// <summary>The lines for <c>kapell status</c>: the voters, how many may still fail, and how to improve that.</summary>
    public IReadOnlyList<string> Lines
    {
        get
        {
            if (Servers.Count == 0)
            {
                return [];
            }

            string voters = string.Join(", ", Servers.Where(static s => s.Votes).Select(Describe)),
                copies = string.Join(", ", Servers.Where(static s => !s.Votes).Select(Describe));
            string silent = string.Join(", ", Servers.Where(static s => !s.IsAlive).Select(static s => s.Name));
            string have = Servers.Count - Voters == 1 ? "has a copy" : "have copies";
            List<string> lines = Servers.Count == 1 ? []
                : [$"{voters} {(Voters == 1 ? "votes" : "vote")}{(copies.Length > 0 ? $"; {copies} {have}" : "")}"];
            lines.Add(Voters == 1 ? Servers.Count == 1
                ? $"one: when this machine is lost, so is the cluster. With three servers any one may fail: {Invite}"
                    : $"when {voters} is lost, the cluster stops. With a third server any one may fail: {Invite}"
                : Living < Quorum ? $"{silent} {(Servers.Count(static s => !s.IsAlive) == 1 ? "does" : "do")} not answer, and {Living} of "
                    + $"{Voters} voters are no majority: nothing can be changed until one is back. If they are lost for good: kapell "
                    + $"recover"
                : $"{Living - Quorum} of them may "
                    + $"{(Living < Voters ? "still " : "")}fail{(silent.Length > 0 ? $"; {silent} not answering" : "")}");
            return lines;
        }
    }

    /// <summary>An explanation if stopping the server would lose the quorum; otherwise null.</summary>
    public string? WhyNotStop(string name) =>
        Servers.Count == 1 || Servers.FirstOrDefault(s => s.Name == name) is not { Votes: true, IsAlive: true } || Living < Quorum
            || Living - 1 >= Quorum ? null
            : $"without {name} {Living - 1} of {Voters} voting servers would be left, which is no majority: nobody could change the "
                + $"cluster, and the other servers' API would stop";

    /// <summary>An explanation if the voters that remain after the removal would have no living majority; otherwise null.</summary>
    public string? WhyNotRemove(string name)
    {
        ServerReport rest = new([.. Servers.Where(s => s.Name != name)]);
        return rest.Voters == Voters || rest.Living >= rest.Quorum ? null
            : $"without {name} {rest.Living} of {rest.Voters} voting servers would answer, which is no majority";
    }

    /// <param name="members">The etcd member list.</param>
    /// <param name="asked">The status of each member; null if it is unreachable.</param>
    public static ServerReport Of(IReadOnlyList<(string Name, bool IsLearner, string Url)> members,
        IReadOnlyList<(string Url, string Name, EtcdStatus? Status)> asked) => new(
    [
        .. members.Select(m =>
        {
            EtcdStatus? status = asked.FirstOrDefault(a => a.Url == m.Url).Status;
            return new ServerFacts(m.Name, !m.IsLearner, status is not null, status is not null && status.Leader == status.Member);
        }).OrderBy(static s => s.Name, StringComparer.Ordinal),
    ]);

    private static string Describe(ServerFacts server) => server.Name + (server.Leads ? " (leads)" : "");
}

using Kapell.WebConsole.Quorum;
using Kapell.WebConsole.Replays;
using Xunit;

namespace Kapell.Cluster.Tests.Story;

public class ReplayTests
{
    private static readonly RaftEvent Request = new("b", "request", 100, Request: "7");

    [Fact]
    public void A_write_is_told_in_the_order_of_its_times_and_without_other_writes()
    {
        RaftEvent[] events =
        [
            Own("a", "log", 300), Own("a", "append", 310, "b"), Own("a", "append", 311, "c"), Own("a", "wal", 500), Own("a", "commit", 700),
            new("a", "ack", 200, "c", Index: 8), new("a", "ack", 600, "b", Index: 10), new("a", "ack", 650, "b", Index: 11),
            new("a", "commit", 250, Request: "6", Index: 8),
            Request, Own("b", "forward", 110, "a"), Own("b", "log", 350), Own("b", "wal", 400), Own("b", "commit", 800),
            Own("b", "answer", 810),
        ];
        IReadOnlyList<ReplayStep> steps = ReplaySteps.OfWrite(events, Request, "count=5", 2);
        Assert.Equal("request b>, forward b>a, log a>, append a>bc, wal b>, wal a>, ack b>a, commit a>, apply b>, answer b>", Told(steps));
        Assert.Equal("b acknowledges it to the leader. Copies: 2, needed: 2.", steps[6].English);
        Assert.Equal(710, steps[^1].Micros);
    }

    [Fact]
    public void A_write_without_a_leader_gets_no_answer() =>
        Assert.Equal("request b>, refused b>", Told(ReplaySteps.OfWrite([Request, Request with { Micros = 150 }], Request, "x=1", 2)));

    [Fact]
    public void Only_the_last_election_is_told()
    {
        RaftEvent[] events =
        [
            new("a", "prevote", 1, "b", Term: 2), new("a", "leads", 5, "a", Term: 2), new("b", "follows", 6, "a", Term: 2),
            new("d", "denied", 7, "c", Term: 2),
            new("b", "timeout", 100, "a", Term: 2, Silence: 1_200_000), new("b", "prevote", 101, "c", Term: 3),
            new("b", "prevoted", 102, "c", Term: 3), new("b", "vote", 103, "c", Term: 3), new("b", "prevoted", 104, "d", Term: 3),
            new("b", "voted", 105, "c", Term: 3), new("b", "leads", 106, "b", Term: 3), new("c", "follows", 107, "b", Term: 3),
            new("a", "follows", 900_000, "b", Term: 3),
        ];
        IReadOnlyList<ReplayStep> steps = ReplaySteps.OfElection(events, 2);
        Assert.Equal("timeout b>a, prevote b>c, prevoted c>b, vote b>c, voted c>b, leads b>b, follows b>c", Told(steps));
        Assert.Equal("c votes for b. With its own: 2, needed: 2.", steps[4].English);
        Assert.Empty(ReplaySteps.OfElection([], 2));
    }

    [Fact]
    public void A_member_that_answers_two_rounds_counts_once()
    {
        RaftEvent[] events =
        [
            new("b", "prevote", 1, "c", Term: 3), new("b", "prevoted", 2, "c", Term: 3), new("b", "prevoted", 3, "c", Term: 3),
            new("b", "leads", 9, "b", Term: 3),
        ];
        Assert.Equal("c would vote for b. With its own: 2, needed: 3.", ReplaySteps.OfElection(events, 3)[1].English);
    }

    private static RaftEvent Own(string member, string kind, long at, string peer = "") => new(member, kind, at, peer, "7", Index: 9);

    private static string Told(IReadOnlyList<ReplayStep> steps) =>
        string.Join(", ", steps.Select(static s => $"{s.Kind} {string.Concat(s.From)}>{string.Concat(s.To)}"));
}

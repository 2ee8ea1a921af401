using Kapell.Lifecycle;
using Xunit;

namespace Kapell.Sim.Life;

/// <summary>Tests what <c>kapell status</c> says, and the notes that it shares with older programs.</summary>
public sealed class ReportTests
{
    [Fact]
    public void The_report_for_one_server_recommends_three() =>
        Assert.Contains("With three servers any one may fail", Of("a*").Lines[^1], StringComparison.Ordinal);

    [Fact]
    public void Two_servers_have_one_voter()
    {
        ServerReport report = Of("a*", "b-");
        Assert.Equal(["a (leads) votes; b has a copy",
            "when a (leads) is lost, the cluster stops. With a third server any one may fail: kapell invite --control-plane"],
            report.Lines);
        Assert.NotNull(report.WhyNotStop("a"));
        Assert.Null(report.WhyNotStop("b"));
    }

    [Fact]
    public void One_of_three_may_fail_and_no_second_one()
    {
        ServerReport well = Of("a*", "b", "c");
        Assert.Equal("1 of them may fail", well.Lines[^1]);
        Assert.Null(well.WhyNotStop("a"));
        ServerReport worse = Of("a*", "b", "c!");
        Assert.Equal("0 of them may still fail; c not answering", worse.Lines[^1]);
        Assert.False(worse.IsWell);
        Assert.Contains("1 of 3 voting servers", worse.WhyNotStop("a"), StringComparison.Ordinal);
        Assert.Equal((null, null, null), (worse.WhyNotStop("c"), worse.WhyNotRemove("c"), worse.WhyNotRemove("worker")));
        Assert.NotNull(worse.WhyNotRemove("b"));
    }

    [Fact]
    public void Without_a_majority_the_report_names_the_recovery_step() => Assert.Equal(
        "b, c not answering; 1 of 3 voters are no majority: nothing can be changed until one is back. If they are lost for good: kapell "
            + "recover",
        Of("a", "b!", "c!").Lines[^1]);

    [Fact]
    public void A_server_that_an_older_program_has_removed_holds_the_keys_only_if_it_started_since()
    {
        const string Mark = "1a2b3c4d at 192.0.2.1, 2026-01-02 03:04:05Z";
        DateTimeOffset started = new(2026, 1, 2, 3, 4, 5, TimeSpan.Zero);
        Dictionary<string, DateTimeOffset> revoked = new() { ["removed"] = started.AddSeconds(1), ["again"] = started.AddSeconds(-1) };
        Assert.Equal(["again", "lost"], ClusterStatus.KeyHolders(
            With(("starts/lost", Mark), ("starts/removed", Mark), ("starts/again", Mark)), new ApiFacts([], revoked, "", [])));
    }

    [Fact]
    public void An_epoch_of_an_older_program_may_be_a_restore_so_a_side_with_a_quorum_keeps_its_store()
    {
        MemberAnswer own = With() with { Store = 2 }, newer = With((Notes.Epoch, "2 1a2b3c4d")) with { HasQuorum = true };
        Facts facts = new() { Name = "one", DataDir = "/data", Survey = new Survey(own, [newer]) };
        Assert.Equal(newer, facts.Successor);
        Assert.Null((facts with { Survey = new Survey(own with { HasQuorum = true }, [newer]) }).Successor);
    }

    [Fact]
    public void A_rotation_keeps_the_format_of_older_programs()
    {
        const string Json = """{"id":"e1","steps":{"one":"Use"},"usedSince":"","told":"Trust","due":7}""";
        RotationState state = RotationState.Of(With((Notes.Rotation, Json)))!;
        Assert.Equal((Json, KeyStep.Use, 7), (state.ToString(), state.Steps["one"], state.DueRevision));
        Assert.Equal([true, true, false, false, false, false],
            ((string?[])["e1 Use", "e1 Retire", "e1 Trust", "e0 Retire", "e1", null]).Select(mark => state.HasTaken(mark, KeyStep.Use)));
    }

    private static MemberAnswer With(params (string Name, string Text)[] notes) =>
        new("https://two:2379", "two", 1, 1) { Notes = notes.ToDictionary(static n => n.Name, static n => new StoreNote(n.Text, 1)) };

    /// <param name="servers">One letter per server, with <c>*</c> for the leader, <c>-</c> for a learner, <c>!</c> if unreachable.</param>
    private static ServerReport Of(params string[] servers) => new(
        [.. servers.Select(static s => new ServerFacts(s[..1], s[^1] != '-', s[^1] != '!', s[^1] != '!', s[^1] == '*'))],
        HasQuorum: servers.Any(static s => s[^1] == '*'));
}

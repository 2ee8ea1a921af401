using Kapell.Cluster.Servers;
using Xunit;

namespace Kapell.Kube.Tests.Up;

public sealed class ServerReportTests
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
        Assert.Null(worse.WhyNotStop("c"));
    }

    [Fact]
    public void Without_a_majority_the_report_names_the_recovery_step() =>
    Assert.Contains("b, c do not answer, and 1 of 3 voters are no majority", Of("a", "b!", "c!").Lines[^1], StringComparison.Ordinal);

    /// <summary>Builds a report.</summary>
    /// <param name="servers">One letter per server, with <c>*</c> for the leader, <c>-</c> for a learner, <c>!</c> if unreachable.</param>
    private static ServerReport Of(params string[] servers) =>
        new([.. servers.Select(static s => new ServerFacts(s[..1], !s.Contains('-', StringComparison.Ordinal),
            !s.Contains('!', StringComparison.Ordinal), s.Contains('*', StringComparison.Ordinal)))]);
}

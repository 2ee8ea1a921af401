using System.IO.Compression;
using Kapell.WebConsole.Http;
using Kapell.WebConsole.Quorum;
using Microsoft.AspNetCore.Http;
using Xunit;

namespace Kapell.Cluster.Tests.Story;

public sealed class QuorumTests
{
    private static readonly DateTimeOffset Begin = new(2026, 12, 24, 10, 0, 0, TimeSpan.Zero);

    [Fact]
    public void A_partition_has_two_sides_and_only_the_leaders_side_can_write()
    {
        IReadOnlyList<Side> sides = Side.Of(Facts("c") with { Cuts = [["d", "e"]] });
        Assert.Equal(["a,b,c True", "d,e False"], sides.Select(static s => $"{string.Join(',', s.Members)} {s.Writes}"));
    }

    [Fact]
    public void The_diary_measures_the_time_without_a_leader()
    {
        QuorumTimeline diary = new();
        diary.Note(Facts("a"), Begin);
        diary.Note(Facts("", silent: "a"), Begin.AddMilliseconds(200));
        diary.Note(Facts("b", silent: "a") with { Term = 8 }, Begin.AddMilliseconds(900));
        Assert.Equal(["gone a", "leaderless a", "leader b"], diary.Moments.Select(static m => $"{m.Kind} {m.Members[0]}"));
        Assert.Equal((8UL, 700L), (diary.Moments[^1].Term, diary.Moments[^1].Milliseconds));
    }

    [Fact]
    public void The_page_has_at_most_100_KB()
    {
        using Stream page = typeof(PageAccess).Assembly.GetManifestResourceStream("page.zip")!;
        Assert.InRange(page.Length, 1, 100 * 1024);
        using ZipArchive files = new(page);
        Assert.DoesNotContain(files.Entries,
            static e => new StreamReader(e.Open()).ReadToEnd().Contains("innerHTML", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("127.0.0.1:4455", true)]
    [InlineData("localhost", true)]
    [InlineData("[::1]:80", true)]
    [InlineData("127.0.0.1.example.com", false)]
    [InlineData("example.com:4455", false)]
    [InlineData("", false)]
    public void Only_loopback_host_names_may_access_the_page(string host, bool isGood) =>
        Assert.Equal(isGood, PageAccess.IsLoopback(new HostString(host)));

    [Fact]
    public void A_token_works_once()
    {
        PageAccess access = new();
        Assert.False(access.Redeem("wrong"));
        Assert.True(access.Redeem(access.Token));
        Assert.False(access.Redeem(access.Token));
    }

    private static QuorumFacts Facts(string leader, string silent = "") => new()
    {
        Name = "lab", Leader = leader, Majority = 3,
        Members = [.. "abcde".Select(c => new Member { Name = c.ToString(), State = "running", Answers = c.ToString() != silent })],
    };
}

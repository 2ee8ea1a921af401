using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

internal static class TourRun
{
    private const int LinesBeforeFailure = 20;

    /// <summary>Runs <c>kapell tour</c>, whose chapters check their own claims. Without root, four are left out.</summary>
    public static async Task PassesAsync(TimeSpan limit, string language, params string[] arguments)
    {
        Programs.Require("kubectl", "etcdctl", "containerd");
        limit = RunLimit.Shorten(limit);

        // The SIGTERM of timeout lets a hung tour remove its lab. Script.ExecuteAsync has the reason for setsid.
        await using TestProcess tour = TestProcess.Start(
            "setsid",
            ["timeout", $"{limit.TotalSeconds}", Programs.Kapell, "tour", "--no-questions", "--lang", language, .. arguments],
            new Dictionary<string, string?> { ["KAPELL_LAB"] = $"tour-{language}", ["SUDO_USER"] = null },
            Checkout.Root,
            "tour");
        int code = await tour.ExitCodeAsync(limit + Wait.Deadline);
        string[] lines = await File.ReadAllLinesAsync(tour.LogFile);
        if (Array.FindIndex(lines, static line => line.Contains('✗', StringComparison.Ordinal)) is >= 0 and var failed)
        {
            Assert.Fail($"{lines[failed]}\nafter:\n{string.Join('\n', lines[..failed].TakeLast(LinesBeforeFailure))}");
        }

        Assert.True(code == 0, $"the tour ended with {code}\n{tour.Tail}");
        Assert.Matches(@"(?m)^\d+/\d+ ", tour.Output); // a chapter's heading
    }
}

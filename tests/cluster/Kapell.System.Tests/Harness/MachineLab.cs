using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>A cluster on one machine of <c>kapell lab</c>, which has its own network, disk and real containers.</summary>
internal sealed class MachineLab : IAsyncDisposable
{
    private static readonly TimeSpan CommandMax = 3 * Wait.Deadline;
    private readonly string _name = $"test-{Guid.NewGuid().ToString()[..8]}";

    public MachineLab()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "needs root");
        Programs.Require("kubectl", "containerd", "nft", "curl");
    }

    /// <summary>Starts the machine, and restarts its cluster with further flags of <c>kapell up</c>.</summary>
    public async Task StartAsync(string images, string flags)
    {
        await TestProcess.RunAsync(CommandMax, Programs.Kapell, "lab", "up", "--name", _name, "--nodes=0", "--images", images);
        await RunAsync("kapell down --keep-containers");
        await RunAsync($"kapell up --detach --offline --install=false --images /run/lab/images {flags}");
    }

    /// <summary>Runs a shell command on the machine, and returns its standard output. The command must succeed.</summary>
    /// <param name="arguments">The values of <c>$1</c>, <c>$2</c> and so on.</param>
    public Task<string> RunAsync(string command, params string[] arguments) => TestProcess.RunAsync(
        CommandMax, Programs.Kapell, ["lab", "exec", "--name", _name, "server", "sh", "-c", command, "sh", .. arguments]);

    /// <summary>Repeats a shell command until its output or its error message contains the text.</summary>
    public Task UntilAsync(string text, string command) => Wait.ForAsync(
        () => RunAsync($"{command} 2>&1 || sleep 1"),
        output => output.Contains(text, StringComparison.Ordinal),
        within: CommandMax,
        what: $"\"{text}\" from {command}");

    public async ValueTask DisposeAsync()
    {
        // After a failed start there may be no lab. An assertion here would hide that failure.
        await using TestProcess down = TestProcess.Start(Programs.Kapell, ["lab", "down", "--name", _name]);
        if (await down.ExitCodeAsync(CommandMax) != 0)
        {
            TestContext.Current.AddWarning(down.Tail);
        }
    }
}

using System.Text.RegularExpressions;
using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>Runs commands as a user types them. Patterns are regular expressions whose anchors match at each line.</summary>
/// <param name="launcher">The program and arguments that lead to the place or account, such as a machine of a lab.</param>
internal sealed class Shell(params string[] launcher)
{
    private static readonly TimeSpan CommandMax = 3 * Wait.Deadline;

    /// <summary>Returns the standard output of a command that must succeed.</summary>
    /// <param name="arguments">The values of <c>$1</c>, <c>$2</c> and so on.</param>
    public Task<string> RunAsync(string command, params string[] arguments) =>
        TestProcess.RunAsync(RunLimit.Shorten(CommandMax), launcher[0], [.. Words(command), .. arguments]);

    public TestProcess Start(string command) => TestProcess.Start(launcher[0], Words(command));

    /// <summary>Returns a shell whose commands pass through a further launcher, such as nsenter.</summary>
    public Shell Through(params string[] inner) => new([.. launcher, .. inner]);

    public Task ApplyAsync(string manifests) => RunAsync("printf '%s' \"$1\" | kubectl apply -f -", "---\n" + manifests);

    /// <summary>Asserts that a command succeeds, and prints the pattern.</summary>
    public async Task SaysAsync(string pattern, string command)
    {
        TestProcess.Outcome outcome = await TryAsync(command);
        Assert.True(Says(outcome, pattern), $"{command} did not succeed with {pattern}: {outcome}");
    }

    /// <summary>Asserts that a command fails, and prints the pattern.</summary>
    public async Task RefusesAsync(string pattern, string command)
    {
        TestProcess.Outcome outcome = await TryAsync(command);
        Assert.True(Refuses(outcome, pattern), $"{command} did not fail with {pattern}: {outcome}");
    }

    /// <summary>Repeats a command until it succeeds, and prints the pattern.</summary>
    public Task UntilAsync(string pattern, string command, TimeSpan? within = null) => Wait.ForAsync(
        () => TryAsync(command), outcome => Says(outcome, pattern), within: within ?? CommandMax, what: $"{pattern} from {command}");

    /// <summary>Repeats a command until it fails, and prints the pattern.</summary>
    public Task UntilRefusesAsync(string pattern, string command) => Wait.ForAsync(
        () => TryAsync(command), outcome => Refuses(outcome, pattern), within: CommandMax, what: $"a failure with {pattern} of {command}");

    /// <summary>Repeats a command until it succeeds.</summary>
    public Task UntilAsync(string command) =>
        Wait.ForAsync(() => TryAsync(command), static outcome => outcome.ExitCode == 0, within: CommandMax, what: command);

    /// <summary>Runs a command that may fail.</summary>
    public Task<TestProcess.Outcome> TryAsync(string command) =>
        TestProcess.CaptureAsync(launcher[0], Words(command), RunLimit.Shorten(CommandMax));

    private static bool Says(TestProcess.Outcome outcome, string pattern) => outcome.ExitCode == 0 && Matches(outcome, pattern);

    private static bool Refuses(TestProcess.Outcome outcome, string pattern) => outcome.ExitCode != 0 && Matches(outcome, pattern);

    private static bool Matches(TestProcess.Outcome outcome, string pattern) =>
        Regex.IsMatch($"{outcome.Output}\n{outcome.Errors}", pattern, RegexOptions.Multiline);

    private string[] Words(string command) => [.. launcher[1..], "sh", "-c", command, "sh"];
}

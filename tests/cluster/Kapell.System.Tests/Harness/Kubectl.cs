using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>The checks of <see cref="Shell"/> for kubectl with fixed flags, such as a namespace. A shell splits the arguments.</summary>
internal sealed class Kubectl(Shell machine, string flags)
{
    public Kubectl With(string moreFlags) => new(machine, $"{flags} {moreFlags}");

    /// <summary>Returns a command line, and records it in the test's output, where <c>eng/stub-kubectl</c> looks for it.</summary>
    public string Command(string arguments)
    {
        string command = $"kubectl {flags} {arguments}";
        TestContext.Current.TestOutputHelper?.WriteLine($"> {command}");
        return command;
    }

    public Task<string> RunAsync(string arguments) => machine.RunAsync(Command(arguments));

    public Task<string> PipeAsync(string input, string arguments) => machine.RunAsync($"printf %s \"$1\" | {Command(arguments)}", input);

    public TestProcess Start(string arguments) => machine.Start(Command(arguments));

    public Task SaysAsync(string pattern, string arguments) => machine.SaysAsync(pattern, Command(arguments));

    public Task UntilAsync(string pattern, string arguments) => machine.UntilAsync(pattern, Command(arguments));

    public Task UntilRefusesAsync(string pattern, string arguments) => machine.UntilRefusesAsync(pattern, Command(arguments));

    public async Task RefusesAsync(string pattern, string arguments, int exitCode = 1)
    {
        TestProcess.Outcome outcome = await machine.TryAsync(Command(arguments));
        Assert.True(outcome.ExitCode == exitCode, $"kubectl {arguments} did not end with {exitCode}: {outcome}");
        Assert.Matches($"(?m){pattern}", $"{outcome.Output}\n{outcome.Errors}");
    }

    public Task RolloutAsync(string workload) => SaysAsync("successfully rolled out|roll out complete", $"rollout status {workload}");
}

using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Year.Cluster;

/// <summary>A machine of the year's lab. Each command has a time limit, because a fault may make it hang.</summary>
internal sealed class Machine(MachineLab lab, string name, bool isServer, Journal journal)
{
    // The lab's clock reaches only Kapell's processes. To kubectl, a certificate that was renewed under it is not valid yet.
    private const string Prelude = """kubectl() { command kubectl --insecure-skip-tls-verify "$@"; }; """;
    private const int UsualSeconds = 30;

    public string Name => name;

    /// <summary>The command that starts Kapell with its saved flags. A failed start has not saved a new address.</summary>
    public string Up => $"kapell {(isServer ? "up" : "join")} --detach --node-ip $(hostname -i)";

    /// <summary>True from the owner's decision to remove this machine until it has a new disk. The owner does not start it.</summary>
    public bool IsGivenUp { get; set; }

    /// <summary>True while the machine is dead for good, until it is replaced. An earlier fault on it cannot be undone then.</summary>
    public bool IsLost { get; set; }

    public Shell Shell => lab.On(name);

    /// <summary>The difference between this machine's clock and the year's time.</summary>
    public TimeSpan ClockError { get; set; }

    public Task<TestProcess.Outcome> TryAsync(string command, double seconds = UsualSeconds) =>
        Shell.Through("timeout", "--signal=KILL", $"{seconds}").TryAsync(Prelude + command);

    /// <summary>Returns the standard output of a command that must succeed.</summary>
    public async Task<string> RunAsync(string command, double seconds = UsualSeconds)
    {
        TestProcess.Outcome outcome = await TryAsync(command, seconds);
        Assert.True(outcome.ExitCode == 0, Describe(command, outcome));
        return outcome.Output;
    }

    /// <summary>Runs a command that another fault may defeat. A failure goes into the journal.</summary>
    public async Task<bool> AttemptAsync(string command, double seconds = UsualSeconds)
    {
        TestProcess.Outcome outcome = await TryAsync(command, seconds);
        if (outcome.ExitCode != 0)
        {
            journal.Write(Describe(command, outcome));
        }

        return outcome.ExitCode == 0;
    }

    /// <summary>Boots the machine, which runs <see cref="Up"/>. A failure goes into the journal, because another fault may last.</summary>
    public async Task BootAsync()
    {
        if (await Record.ExceptionAsync(() => lab.LabAsync("start", name)) is { } failure)
        {
            journal.Write(failure.Message);
        }
    }

    /// <summary>Returns the command that applies manifests.</summary>
    public static string Apply(string manifests) => $"kubectl apply --validate=false -f - <<'END'\n---\n{manifests}\nEND";

    private string Describe(string command, TestProcess.Outcome outcome) =>
        $"{name}: `{command.Split('\n')[0]}` ended with {outcome.ExitCode}: {$"{outcome.Output}{outcome.Errors}".Trim()}";
}

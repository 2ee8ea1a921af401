using Kapell.Cli;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class ArgumentTests
{
    /// <summary>Commands that take any number of files, or pass their words on.</summary>
    private static readonly string[] Unlimited = ["check", "at", "help", "kapell"];

    /// <summary>Commands with all the arguments that they take. Any other command of the help takes none.</summary>
    private static readonly string[] Complete =
    [
        "join a", "logs a", "report a", "upgrade a", "remove a", "restore a", "why a b", "changes a", "save a b", "reset a b", "delete a",
        "envtest-assets a", "completion bash", "images list", "images prune", "images import a", "backup list", "backup save a",
        "certificates rotate-authority", "cluster create a", "lab up", "lab down", "lab kill a", "consul agent", "consul members",
        "member take-over", "member replace a", "etcdutl log", "etcdutl defrag", "controller-manager --kubeconfig=a",
        "volumes list", "volumes move a/b c", "volumes restore a/b",
    ];

    public static TheoryData<string> Commands =>
        [.. Complete, .. HelpText.Commands.Except(Unlimited).Except(Complete.Select(static line => line.Split(' ')[0]))];

    [Theory]
    [MemberData(nameof(Commands))]
    public async Task No_command_ignores_an_argument(string command)
    {
        (int code, string said) = await RunAsync([.. command.Split(' '), "surplus"]);
        Assert.NotEqual(0, code);
        Assert.Matches("surplus|Usage:|Too many|exactly one|the one |takes 1 name|name the shell|give --endpoints|say list, move", said);
    }

    [Fact]
    public async Task A_cluster_as_the_argument_of_status_gets_the_right_flag() =>
        Assert.Contains("did you mean --name dev?", (await RunAsync(["status", "dev"])).Said, StringComparison.Ordinal);

    private static async Task<(int Code, string Said)> RunAsync(string[] words)
    {
        // A command that does ignore its argument must not reach this machine's cluster.
        using TestFolder folder = new();
        string[] place = words[0] is "up" or "down" or "recover" ? ["--data-dir", folder.Path] : [];
        TestProcess.Outcome outcome = await TestProcess.CaptureAsync(Programs.Kapell, [.. words, .. place]);
        return (outcome.ExitCode, outcome.Output + outcome.Errors);
    }
}

using System.Text.RegularExpressions;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>Types the commands of <c>docs/operating.md</c> on three empty machines.</summary>
[Trait(Suite.Name, Suite.Slow)]
public sealed class OperatorPathTests
{
    private const string Step = @"^(?<prompt>all|one|two|three)\$ +(?<command>.*<<END\n(?s:.*?)\nEND|.*)\n(?<output>[^`$\n]+\n)?";

    private static readonly Dictionary<string, string> Machines = new() { ["one"] = "server1", ["two"] = "server2", ["three"] = "server3" };

    private string _invitation = "";

    [Fact(Explicit = true)]
    public async Task The_application_of_the_page_survives_the_loss_of_its_machine()
    {
        string page = await File.ReadAllTextAsync(Checkout.PathOf("docs/operating.md"), TestContext.Current.CancellationToken);
        await using MachineLab lab = new();
        await lab.WithWeightAsync(Machines.Count, lab.UpAsync(nodes: 0, "--servers=3"));
        await Task.WhenAll(Machines.Values.Select(machine => lab.On(machine).RunAsync($"{MachineLab.Wipe} && rm -rf /etc/kapell/servers")));
        await lab.InstallAsync(Programs.Kapell, "server1", "/tmp/kapell-new");

        MatchCollection steps = Regex.Matches(page, Step, RegexOptions.Multiline);
        Assert.Equal("buy tea\n", steps[^1].Groups["output"].Value);
        foreach (Match step in steps)
        {
            string prompt = step.Groups["prompt"].Value;
            string command = Regex.Replace(step.Groups["command"].Value, @"\b(one|two|three)\b", static name => Machines[name.Value])
                .Replace("sudo ", "", StringComparison.Ordinal);
            foreach (string machine in prompt == "all" ? [.. Machines.Values] : (string[])[Machines[prompt]])
            {
                await TypeAsync(lab, machine, command, step.Groups["output"].Value.Trim());
            }
        }
    }

    /// <param name="output">A line that the command prints, sooner or later; empty if the page shows none.</param>
    private async Task TypeAsync(MachineLab lab, string machine, string command, string output)
    {
        Shell shell = lab.On(machine);
        switch (command.Split(' '))
        {
            case ["apt" or "systemctl", ..]:
                break; // A lab's machine has the program, and no systemd. tests/system/systemd installs the package.
            case ["reboot"]:
                await lab.LabAsync("kill", machine);
                await lab.LabAsync("start", machine);
                break;
            case ["poweroff"]:
                await lab.On("server1").UntilAsync(@"\d+ s old on server1", "kapell volumes");
                await lab.LabAsync("kill", machine);
                break;
            case ["kapell", "up", ..]:
                await shell.RunAsync($"{command} {MachineLab.StartFlags}");
                break;
            case ["kapell", "invite", ..]:
                _invitation = (await shell.RunAsync(command)).Trim();
                break;
            case ["kapell", "join", ..]:
                await shell.RunAsync($"{_invitation} {MachineLab.StartFlags}");
                break;
            case ["kapell", "backup", "phrase"]:
                await shell.RunAsync($"script --quiet --return --command '{command}' /dev/null"); // which gives it a terminal
                break;
            default:
                await (output.Length > 0 ? shell.UntilAsync(Regex.Escape(output), command) : shell.RunAsync(command));
                break;
        }
    }
}

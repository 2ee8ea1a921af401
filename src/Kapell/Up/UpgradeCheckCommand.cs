using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Upgrades;
using Kapell.Node.Status;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>
/// <c>kapell upgrade-check DATA-DIR</c>, which an upgrade runs with the new program: prints its notes, and a line for each stored object
/// that would stop working. Other releases rely on its argument, its first line and its exit codes.
/// </summary>
internal static class UpgradeCheckCommand
{
    public const string Name = "upgrade-check";
    public const string AcceptFlag = "accept-breakage";
    private const string Greeting = "checking the stored objects";
    private const int WouldBreak = 3;

    public static async Task<int> RunAsync(string[] args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        if (args is not [var dataDir])
        {
            throw new UpException($"{Name} is started by an upgrade", "kapell upgrade --help");
        }

        output.WriteLine(Greeting);
        ClusterLayout layout = new(dataDir);
        ReadyState server = RunningServer.Of(layout);
        using KubeClient client = ClusterRequests.AsAdministrator(layout, server.SecurePort, time);
        List<string> notes = await new UpgradeNotes(client, server).ListAsync(stopping);
        List<string> findings = await new StoredObjectCheck(client, time).RunAsync(stopping);
        foreach (string line in notes.Concat(findings))
        {
            output.WriteLine(VisibleText.Line(line));
        }

        return findings.Count > 0 ? WouldBreak : 0;
    }

    /// <summary>Shows what the new program's check has said.</summary>
    /// <exception cref="UpException">Objects would break, or the check has failed, and the user has not accepted that.</exception>
    public static void Judge(ProcessResult check, bool isAccepted, TextWriter output)
    {
        // A higher exit code means a signal or the time limit.
        if (check.ExitCode is >= 0 and < WouldBreak && !check.Output.StartsWith(Greeting, StringComparison.Ordinal))
        {
            output.WriteLine("the stored objects are not checked: that program has no such check");
            return;
        }

        string said = (check.Output + check.Error).Trim();
        output.Write(said.Length > 0 ? said + "\n" : "");
        if (check.ExitCode != 0 && !isAccepted)
        {
            string why = check.ExitCode == WouldBreak ? "the objects above would stop working"
                : $"the new program failed to check the stored objects (exit code {check.ExitCode})";
            throw new UpException($"nothing is upgraded, because {why}", $"correct that and upgrade again; or add --{AcceptFlag}");
        }
    }
}

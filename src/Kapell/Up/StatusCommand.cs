using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Named;
using Kapell.Node.Runtime;
using Kapell.Node.Status;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>
/// <c>kapell status</c>: shows whether the cluster is up, its components' health, and its nodes and pods. The exit code is 0 if it is
/// healthy, 1 if unhealthy, and 3 if not running.
/// </summary>
internal static class StatusCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output)
    {
        FlagSet flags = new("kapell status",
            "Shows whether the cluster of a data folder is up and its components are healthy. Exit code 0: healthy, 1: unhealthy, 3: not "
                + "running.");
        ClusterFlags dataDir = new(flags, "The cluster's folder.");
        ReportFormat format = new(flags);
        flags.Examples.Add("kapell status --data-dir /tmp/one");
        flags.ParseFlagsOnly(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        ClusterLayout layout = dataDir.Layout();
        try
        {
            return await ShowAsync(layout, format.IsJson, time, output);
        }
        catch (UnauthorizedAccessException e)
        {
            throw new UpException($"{layout.DataDir} is not readable for this user: {e.Message}",
                $"run: sudo kapell status --data-dir {ShellText.Quote(layout.DataDir)}");
        }
    }

    private static async Task<int> ShowAsync(ClusterLayout layout, bool isJson, TimeProvider time, TextWriter output)
    {
        if (Directory.Exists(layout.DataDir))
        {
            _ = FolderNames.Find(layout.DataDir, "*"); // throws without access, so that a hidden lock is not taken for none
        }

        if (Platform.IsLinux && layout.IsIsolated && await NodeChoice.IsOwnAsync(layout)
            && new IsolatedNode(layout, time) is { ProcessId: not null } node)
        {
            return await node.RunAsync(isJson ? ["status", "--output=json"] : ["status"], output);
        }

        StatusCheck check = new(layout, time);
        StatusReport report = check.Report;
        try
        {
            await check.RunAsync();
        }
        finally
        {
            foreach (StatusItem item in isJson ? [] : report.Items)
            {
                output.WriteLine(ClusterHints.Address((item.Lead ?? $"{item.Part,-8} ") + item.Text));
            }
        }

        output.Write(isJson ? report.ToJson() + "\n" : "");
        return report switch { { Pid: null } => 3, { IsHealthy: true } => 0, _ => 1 };
    }
}

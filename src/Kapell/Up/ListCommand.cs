using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Lab.Keeper;
using Kapell.Node.Named;

namespace Kapell.Cli.Up;

/// <summary><c>kapell list</c>: the clusters and labs of this machine.</summary>
internal static class ListCommand
{
    private static readonly string[] Heading = ["NAME", "KIND", "STATE", "NODES", "SERVER", "REGISTRY", "FOLDER"];

    public static int Run(IReadOnlyList<string> args, TextWriter output)
    {
        FlagSet flags = new("kapell list", "Lists the clusters and labs of this machine, with the real nodes that each has on it.");
        ReportFormat format = new(flags);
        flags.Examples.Add("kapell list -o json");
        flags.ParseFlagsOnly(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        IEnumerable<ClusterSummary> labs = LabFolders.Names().Select(static name => new ClusterSummary(name, "lab",
            new KeeperClient(name).HasKeeper ? "running" : "killed", null, null, null, LabFolders.Of(name)));
        ClusterSummary[] all = [.. ClusterSummary.OfMachine([ClusterFlags.Own, ClusterFlags.Usual]), .. labs];
        int[] widths = [.. Heading.Select((title, column) => all.Select(c => Cells(c)[column]).Append(title).Max(static c => c.Length))];
        string Line(string[] cells) => string.Join("  ", cells.Select((cell, column) => cell.PadRight(widths[column]))).TrimEnd();
        if (!format.IsJson)
        {
            output.WriteLine(all.Length > 0 ? Line(Heading) : "there is no cluster; kapell up --name dev creates one");
        }

        format.Print(output, all, cluster => Line(Cells(cluster)), static cluster => new JsonObject
        {
            ["name"] = cluster.Name,
            ["kind"] = cluster.Kind,
            ["state"] = cluster.State,
            ["nodes"] = cluster.Nodes,
            ["server"] = cluster.Server,
            ["registry"] = cluster.Registry,
            ["folder"] = cluster.Folder,
        });
        return 0;
    }

    private static string[] Cells(ClusterSummary c) =>
        [c.Name ?? "-", c.Kind, c.State, c.Nodes is { } nodes ? $"{nodes}" : "-", c.Server ?? "-", c.Registry ?? "-", c.Folder];
}

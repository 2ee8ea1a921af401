using System.Reflection;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;

namespace Kapell.Cli.Up;

/// <summary><c>kapell version</c>.</summary>
internal static class VersionCommand
{
    /// <summary>The commit that this program was built from; null for a source archive. The SDK appends it to the version.</summary>
    private static readonly string? Commit = typeof(VersionCommand).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()?
        .InformationalVersion.Split('+').ElementAtOrDefault(1);

    public static string Line => $"kapell {BuildFacts.Version}" + (Commit is { Length: >= 8 } ? $" (commit {Commit[..8]})" : "");

    public static int Run(string[] args, TextWriter output)
    {
        FlagSet flags = new("kapell version", "Prints the version of this program, and the commit that it was built from.");
        ReportFormat format = new(flags);
        flags.ParseFlagsOnly(args);
        if (flags.HelpWanted)
        {
            output.WriteLine(flags.Help());
            return 0;
        }

        output.WriteLine(format.IsJson ? new JsonObject { ["version"] = BuildFacts.Version, ["commit"] = Commit }.ToJsonString() : Line);
        return 0;
    }
}

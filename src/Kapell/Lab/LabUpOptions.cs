using System.Globalization;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Lab;
using Kapell.Lab.Keeper;
using Kapell.Lab.Members;

namespace Kapell.Cli.Lab;

/// <summary>Parses the flags of <c>kapell lab up</c>, and checks that this machine can run such a lab.</summary>
internal static class LabUpOptions
{
    private const int ServersMax = 5;
    private const int NodesMax = 50;

    /// <param name="prepareImages">Fills a folder with the images that pods need, because lab machines reach no registry and no package
    /// mirror.</param>
    /// <returns>Null if the help was asked for, and printed.</returns>
    public static async Task<LabPlan?> ParseAsync(IReadOnlyList<string> args, Func<string, Task> prepareImages, TextWriter output)
    {
        FlagSet flags = LabHelp.FlagsOf("up", out FlagValue<string> name);
        FlagValue<int> members = flags.Int("members", 3, "Members of a store: a, b and so on, as processes of yours.");
        FlagValue<int> nodes = flags.Int("nodes", 0, "Worker machines of a cluster.");
        FlagValue<int> servers = flags.Int("servers", 1, "Control plane machines of a cluster.");
        FlagValue<string> memory = flags.String("memory", "", "The memory limit of each machine, such as 512M.");
        FlagValue<string> images = flags.String("images", ClusterLayout.DefaultImages, "The folder of images that pods can run.");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return null;
        }

        if (flags.Arguments.Count > 0)
        {
            throw new FlagException($"unknown argument \"{flags.Arguments[0]}\"");
        }

        bool isCluster = flags.WasSet("nodes") || flags.WasSet("servers");
        // ProcessPath is not null on any supported platform.
        LabPlan plan = new() { Name = name.Value, Folder = LabFolders.Of(name.Value), Executable = Environment.ProcessPath! };
        if (!isCluster)
        {
            Check(!flags.WasSet("memory"), "--memory is for machines; a store lab has processes only");
            Check(members.Value is > 0 and <= StoreLab.MembersMax, $"--members must be from 1 to {StoreLab.MembersMax}");
            return plan with { Members = members.Value };
        }

        Check(!flags.WasSet("members"), "a lab is a store (--members) or a cluster (--nodes), not both");
        Check(servers.Value is > 0 and <= ServersMax, $"--servers must be from 1 to {ServersMax}");
        Check(nodes.Value is >= 0 and <= NodesMax, $"--nodes must be from 0 to {NodesMax}");
        if (!Platform.IsLinux || !Environment.IsPrivilegedProcess)
        {
            throw new LabException(
                Platform.IsLinux ? "a cluster lab makes machines and needs root for that" : "a cluster lab needs Linux",
                Platform.IsLinux ? "run it with sudo; kapell lab up --members 3 needs no root" : "kapell lab up --members 3 works here");
        }

        await prepareImages(images.Value);
        return plan with { Servers = servers.Value, Nodes = nodes.Value, MemoryBytes = Bytes(memory.Value),
            Images = Path.GetFullPath(images.Value) };
    }

    private static long Bytes(string text)
    {
        int unit = text.Length > 0 ? "KMG".IndexOf(text[^1], StringComparison.Ordinal) + 1 : 0;
        return text.Length == 0 ? 0
            : long.TryParse(unit > 0 ? text[..^1] : text, NumberStyles.None, CultureInfo.InvariantCulture, out long number) && number > 0
            ? number << (10 * unit)
            : throw new FlagException($"--memory=\"{text}\": write it like 512M or 2G");
    }

    private static void Check(bool holds, string why)
    {
        if (!holds)
        {
            throw new FlagException(why);
        }
    }
}

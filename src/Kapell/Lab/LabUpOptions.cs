using System.Globalization;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Lab;
using Kapell.Lab.Keeper;
using Kapell.Lab.Members;
using Kapell.Node.Runtime;

namespace Kapell.Cli.Lab;

/// <summary>Parses the flags of <c>kapell lab up</c>, and checks that this machine can run such a lab.</summary>
internal static class LabUpOptions
{
    private const int ServersMax = 5;
    private const int NodesMax = 50;

    /// <summary>The limits of a machine's MTU: the switch's, and each family's minimum with the tunnel's header.</summary>
    private const int MtuMax = 1500, MtuMin = 576 + 50, Ipv6MtuMin = 1280 + 70;

    /// <param name="prepareImages">Fills a folder with the images that pods need, because lab machines reach no registry and no package
    /// mirror.</param>
    /// <returns>Null if the help was asked for, and printed.</returns>
    public static async Task<LabPlan?> ParseAsync(IReadOnlyList<string> args, Func<string, Task> prepareImages, TextWriter output)
    {
        FlagSet flags = LabHelp.FlagsOf("up", out FlagValue<string> name);
        FlagValue<int> members = flags.Int("members", 3, "Members of a store: a, b and so on, as processes of yours.");
        FlagValue<int> consul = flags.Int("consul", 0, "Servers for Consul's clients, in place of a store's members.");
        FlagValue<int> nodes = flags.Int("nodes", 0, "Worker machines of a cluster.");
        FlagValue<int> servers = flags.Int("servers", 1, "Control plane machines of a cluster.");
        FlagValue<bool> simulated = flags.Bool("simulated", false, "A cluster on loopback with two simulated nodes, which needs no root.");
        FlagValue<string> memory = flags.String("memory", "", "The memory limit of each machine, such as 512M.");
        FlagValue<string> images = flags.String("images", ClusterLayout.DefaultImages, "The folder of images that pods can run.");
        FlagValue<string> families = flags.Choice("ip-families", "ipv4", ["ipv4", "ipv6", "ipv4,ipv6", "ipv6,ipv4"],
            "ipv4, ipv6, or both with a comma between, the primary first: the IP families of the machines and their cluster.");
        FlagValue<IReadOnlyList<string>> mtus = flags.List("mtu", [], "MACHINE=BYTES: the MTU of a machine's interface, instead of 1500.");
        flags.ParseFlagsOnly(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return null;
        }

        bool isCluster = flags.WasSet("nodes") || flags.WasSet("servers");
        // ProcessPath is not null on any supported platform.
        LabPlan plan = new() { Name = name.Value, Folder = LabFolders.Of(name.Value), Executable = Environment.ProcessPath! };
        if (simulated.Value)
        {
            string? other = Array.Find(["members", "consul", "nodes", "servers", "memory", "images", "ip-families", "mtu"], flags.WasSet);
            Check(other is null, $"--{other} does not go with --simulated");
            return plan with { IsSimulated = true };
        }

        if (!isCluster)
        {
            string? misplaced = Array.Find(["memory", "ip-families", "mtu"], flags.WasSet);
            Check(misplaced is null, $"--{misplaced} is for machines; a store lab has processes only");
            (string kind, int count) = flags.WasSet("consul") ? ("consul", consul.Value) : ("members", members.Value);
            Check(kind == "members" || !flags.WasSet("members"), "a lab is a store (--members) or Consul's servers (--consul), not both");
            Check(count is > 0 and <= StoreLab.MembersMax, $"--{kind} must be from 1 to {StoreLab.MembersMax}");
            return plan with { Members = count, IsConsul = kind == "consul" };
        }

        Check(!flags.WasSet("members"), "a lab is a store (--members) or a cluster (--nodes), not both");
        Check(!flags.WasSet("consul"), "a lab is Consul's servers (--consul) or a cluster (--nodes), not both");
        Check(servers.Value is > 0 and <= ServersMax, $"--servers must be from 1 to {ServersMax}");
        Check(nodes.Value is >= 0 and <= NodesMax, $"--nodes must be from 0 to {NodesMax}");
        plan = plan with { Servers = servers.Value, Nodes = nodes.Value, IpFamilies = families.Value };
        plan = plan with { Mtus = Mtus(mtus.Value, [.. plan.ServerNames(), .. plan.NodeNames()], families.Value != "ipv4") };
        if (!Platform.IsLinux)
        {
            throw new LabException("a cluster lab needs Linux", "kapell lab up --members 3 works here");
        }

        if (!Environment.IsPrivilegedProcess && await RootlessCheck.ObstacleAsync() is (string why, var command))
        {
            throw new LabException($"a cluster lab makes machines, and their {why}",
                $"run it with sudo{(command is null ? "" : $", or after {command}")}; kapell lab up --members 3 needs no root");
        }

        await prepareImages(images.Value);
        return plan with { MemoryBytes = Bytes(memory.Value), Images = Path.GetFullPath(images.Value) };
    }

    internal static Dictionary<string, int> Mtus(IEnumerable<string> items, string[] machines, bool hasIpv6)
    {
        int least = hasIpv6 ? Ipv6MtuMin : MtuMin;
        Dictionary<string, int> mtus = [];
        foreach (string item in items)
        {
            string[] parts = item.Split('=', 2);
            Check(parts.Length == 2 && machines.Contains(parts[0]),
                $"--mtu={item}: write it like {machines[^1]}=1400; the machines are {string.Join(", ", machines)}");
            Check(int.TryParse(parts[1], NumberStyles.None, CultureInfo.InvariantCulture, out int mtu) && mtu >= least && mtu <= MtuMax,
                $"--mtu={item}: the MTU must be from {least} to {MtuMax}");
            mtus[parts[0]] = mtu;
        }

        return mtus;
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

using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Kapell.Node.Runtime;

namespace Kapell.Node.Starting;

/// <summary>Observes the data folder and the machine for a <see cref="StartPlan"/>, and hands the plan to the next process.</summary>
/// <param name="mayInstall">The value of <c>--install</c>.</param>
/// <param name="onlyLooks">True if the probe must neither install packages nor load a kernel module.</param>
internal sealed class StartProbe(ClusterLayout layout, bool mayInstall, bool onlyLooks, TextWriter output)
{
    /// <summary>The variable with the parent's plan. During an upgrade, a child of another release would refuse a flag.</summary>
    private const string Variable = "KAPELL_START_PLAN";
    private const string Privileges = "run it on the host, or in a container with --privileged";
    private static readonly (int Bit, string Name)[] Needed = [(21, "CAP_SYS_ADMIN"), (12, "CAP_NET_ADMIN")];

    /// <summary>The changes that a probe which only looks has left out. The plan assumes that they succeed.</summary>
    public List<string> Pending { get; } = [];

    /// <inheritdoc cref="StartPlan.Decide"/>
    public async Task<StartPlan> PlanAsync(StartFacts flags)
    {
        Privilege ofUser = Environment.IsPrivilegedProcess ? Privilege.UserNamespace : Privilege.User;
        StartFacts facts = flags with
        {
            IsLinux = Platform.IsLinux,
            Caller = ClusterLayout.IsRoot ? Privilege.Root : ofUser,
            IsInNode = layout.IsInNode,
            Former = FindFormerNode(),
            IsForeign = Platform.IsLinux && Environment.IsPrivilegedProcess && NodeChoice.HasSimulatedNode(layout)
                && (await HostProcess.RunAsync("stat", ["-L", "-c", "%u", layout.Conf], CancellationToken.None)).Output.Trim() != "0",
        };
        bool wantsContainers = facts is { IsLinux: true, IsForeign: false, HasNoNode: false, WantedNode: not NodeChoice.Simulated };
        return StartPlan.Decide(wantsContainers ? facts with { Obstacle = await FindObstacleAsync(facts) } : facts);
    }

    /// <summary>Makes this process's children take the plan's verdict on the machine. They still check the folder.</summary>
    public void HandOn(StartPlan plan)
    {
        JsonObject handed = new() { ["folder"] = layout.DataDir, ["why"] = plan.Obstacle?.Why, ["next"] = plan.Obstacle?.Next };
        Environment.SetEnvironmentVariable(Variable, plan.Role == ProcessRole.Server || Pending.Count > 0 ? null : handed.ToJsonString());
    }

    /// <summary>Names the capabilities that a process lacks.</summary>
    /// <param name="status">The lines of <c>/proc/self/status</c>.</param>
    private static string[] MissingCapabilities(IEnumerable<string> status)
    {
        const string Field = "CapEff:";
        ulong held = ulong.Parse(status.First(static l => l.StartsWith(Field, StringComparison.Ordinal))[Field.Length..].Trim(),
            NumberStyles.HexNumber, CultureInfo.InvariantCulture);
        return [.. Needed.Where(c => (held >> c.Bit & 1) == 0).Select(static c => c.Name)];
    }

    private FormerNode FindFormerNode() => layout switch
    {
        _ when !Platform.IsLinux => FormerNode.None,
        { IsIsolated: true } or { IsInNode: true } => FormerNode.Isolated,
        _ when NodeChoice.HasPlacedNode(layout) => FormerNode.Host,
        _ when NodeChoice.HasRealNode(layout) => FormerNode.Restored,
        _ => Directory.Exists(layout.Etcd) ? FormerNode.Simulated : FormerNode.None,
    };

    private async Task<Obstacle?> FindObstacleAsync(StartFacts facts)
    {
        // An upgrade's exec keeps the variable, although the settings may ask for a real node by then.
        bool maySimulate = facts is { WantedNode: NodeChoice.Auto, HadRealNode: false };
        JsonElement handed = JsonElement.Parse(Environment.GetEnvironmentVariable(Variable) ?? "{}");
        Obstacle? ofParent = handed.Text("why") is [_, ..] reason ? new(reason, handed.Text("next")) : null;
        if (handed.Text("folder") == layout.DataDir && (ofParent is null || maySimulate))
        {
            return ofParent;
        }

        switch (facts.Caller)
        {
            case Privilege.User when await RootlessCheck.ObstacleAsync() is (string why, var command):
                return new(why, command is null ? facts.WithSudo : $"{command}; then {StartPlan.WithRealNode}");
            case Privilege.Root when MissingCapabilities(File.ReadLines("/proc/self/status")) is [_, ..] missing:
                return new($"this process lacks {string.Join(" and ", missing)}", Privileges);
            case Privilege.Root when maySimulate: // a node that must be real reports these obstacles itself, each at its step
                return ReadOnlyKernelFiles() ?? await PrepareAsync();
            default:
                return null;
        }
    }

    private static Obstacle? ReadOnlyKernelFiles()
    {
        const string Cgroups = "/sys/fs/cgroup";
        if (!NodeChoice.IsWritable("/proc/sys/net/ipv4/ip_forward"))
        {
            return new("/proc/sys is read-only", Privileges);
        }

        bool hasCgroups = Directory.Exists(Cgroups)
            && Directory.GetDirectories(Cgroups).Prepend(Cgroups).Any(static d => NodeChoice.IsWritable(d + "/cgroup.procs"));
        return !hasCgroups && Platform.IsLinux && !CgroupPaths.AreUndelegated
            ? new($"{Cgroups} is missing or read-only", Privileges) : null;
    }

    private async Task<Obstacle?> PrepareAsync()
    {
        if (onlyLooks && mayInstall && NodePackages.Missing() is [_, ..] missing && HostProcess.Find("apt-get") is not null)
        {
            Pending.Add("installs " + string.Join(' ', missing));
            return null;
        }

        try
        {
            await NodePackages.EnsureAsync(mayInstall && !onlyLooks, withKubectl: true, output, CancellationToken.None);
        }
        catch (ProblemException e)
        {
            return new(VisibleText.Line(e.Why.ReplaceLineEndings(" ")), e.NextStep);
        }

        if (onlyLooks && !File.Exists(PodBridge.BridgeFilter))
        {
            Pending.Add("loads the kernel module br_netfilter");
            return null;
        }

        return await PodBridge.HasFilterAsync(CancellationToken.None) ? null
            : new("this kernel passes no bridged packets to netfilter", "run modprobe br_netfilter on the host");
    }
}

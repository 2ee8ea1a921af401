using Kapell.Base;
using Kapell.Cli;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Named;
using Kapell.Node.Starting;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class StartPlanTests
{
    private static readonly string[] Switches =
        ["no-node", "detach", "name", "hosting", "ipv6", "virtual-ip", "registry", "foreign", "mac", "unfit"];

    [Theory]
    [InlineData("Root None auto", "Host Root Server")]
    [InlineData("Root None auto detach", "Host Root Launcher Server")]
    [InlineData("Root None auto unfit", "Simulated Root Server")]
    [InlineData("Root None auto no-node ipv6", "None Root Server")]
    [InlineData("Root None simulated name", "Simulated Root Server")]
    [InlineData("Root Simulated auto", "Host Root Server")]
    [InlineData("Root None auto name detach", "Isolated Root Launcher NodeSupervisor Server")]
    [InlineData("Root None auto name virtual-ip", "Host Root Server")]
    [InlineData("Root Host auto name", "Host Root Server")]
    [InlineData("Root Isolated auto name in-node", "Isolated Root Server")]
    [InlineData("User None auto name detach", "Isolated UserNamespace Launcher NamespaceEntry NodeSupervisor Server")]
    [InlineData("User None auto mac", "Simulated User Server")]
    [InlineData("User None auto virtual-ip", "Simulated User Server")]
    [InlineData("User Simulated auto", "Simulated User Server")]
    [InlineData("User Simulated real", "Isolated UserNamespace NamespaceEntry NodeSupervisor Server")]
    [InlineData("UserNamespace Restored auto", "Isolated UserNamespace NodeSupervisor Server")]
    [InlineData("User Host auto", "/data has a real node, but containers need root")]
    [InlineData("User None auto mac detach", "--detach needs Linux")]
    [InlineData("Root None real unfit", "the node must be real, but unfit")]
    [InlineData("Root None auto unfit registry", "--registry needs a real node")]
    [InlineData("Root None simulated hosting", "hosted clusters need a real node")]
    [InlineData("Root None simulated ipv6", "IPv6 needs a real node")]
    [InlineData("Root Host simulated", "/data has a real node, whose pods would only seem to run")]
    [InlineData("Root Host auto no-node", "/data has a real node, whose pods --no-node would abandon")]
    [InlineData("Root Isolated auto virtual-ip", "--virtual-ip is not for this cluster")]
    [InlineData("Root Simulated auto foreign", "/data belongs to another user")]
    public void Caller_folder_and_flags_decide(string words, string expected)
    {
        (StartPlan? plan, string? refusal) = Decide(FactsOf(words.Split(' ')));
        Assert.StartsWith(expected, refusal ?? $"{plan!.Node} {plan.Privilege} {string.Join(' ', plan.Roles)}", StringComparison.Ordinal);
    }

    [Fact]
    public void In_every_combination_each_process_continues_the_plan_of_its_parent()
    {
        IEnumerable<StartFacts> all =
            from caller in Enum.GetNames<Privilege>()
            from former in Enum.GetNames<FormerNode>()
            from wanted in (string[])["auto", "real", "simulated"]
            from bits in Enumerable.Range(0, 1 << Switches.Length)
            let facts = FactsOf([caller, former, wanted, .. Switches.Where((_, index) => (bits >> index & 1) == 1)])
            where facts.IsLinux || facts.Former == FormerNode.None
            select facts;
        HashSet<NodeKind> seen = [];
        foreach (StartFacts first in all)
        {
            if (Decide(first).Plan is not { } plan)
            {
                continue;
            }

            seen.Add(plan.Node);
            Assert.False(first.IsForeign);
            Assert.True(plan.IsReal ? first.Obstacle is null : first.FlagOfRealNode is null);
            Assert.True(plan.Node != NodeKind.Isolated || first.FlagOfHost is null);
            StartFacts facts = first;
            foreach (ProcessRole role in plan.Roles)
            {
                StartPlan own = StartPlan.Decide(facts);
                Assert.Equal((plan.Node, plan.Privilege, role), (own.Node, own.Privilege, own.Role));
                facts = role switch
                {
                    ProcessRole.Launcher => facts with { Detaches = false, Obstacle = plan.Obstacle },
                    ProcessRole.NamespaceEntry => facts with { Caller = Privilege.UserNamespace },
                    _ => facts with { IsInNode = true, Former = FormerNode.Isolated },
                };
            }
        }

        Assert.Equal(Enum.GetValues<NodeKind>(), seen.Order());
    }

    [Fact]
    public async Task A_dry_run_prints_the_reason_and_creates_nothing()
    {
        using TestFolder folder = new();
        string name = $"dry-{Environment.ProcessId}";
        foreach (string cluster in (string[])["--data-dir=" + folder.PathOf("data"), "--name=" + name])
        {
            using StringWriter output = new();
            Assert.Equal(0, await Program.RunAsync("up", [cluster, "--dry-run", "--node=simulated"], output, output));
            Assert.Contains("simulated, because --node says so", output.ToString(), StringComparison.Ordinal);
        }

        Assert.Empty(Directory.GetFileSystemEntries(folder.Path));
        Assert.False(Path.Exists(Path.Combine(ClusterCatalog.Own.Folder, name)));
    }

    private static (StartPlan? Plan, string? Refusal) Decide(StartFacts facts)
    {
        try
        {
            return (StartPlan.Decide(facts), null);
        }
        catch (Exception e) when (e is UpException or FlagException)
        {
            return (null, e.Message);
        }
    }

    /// <param name="words">The caller, the folder's former node, the value of <c>--node</c>, and any <see cref="Switches"/>.</param>
    private static StartFacts FactsOf(string[] words) => new("/data", words[2])
    {
        Caller = Enum.Parse<Privilege>(words[0]),
        Former = Enum.Parse<FormerNode>(words[1]),
        HasNoNode = words.Contains("no-node"),
        Detaches = words.Contains("detach"),
        IsNamed = words.Contains("name"),
        HostsClusters = words.Contains("hosting"),
        HasIpv6 = words.Contains("ipv6"),
        FlagOfHost = Array.Find(words, static w => w == "virtual-ip"),
        FlagOfRealNode = Array.Find(words, static w => w == "registry"),
        IsForeign = words.Contains("foreign"),
        IsLinux = !words.Contains("mac"),
        IsInNode = words.Contains("in-node"),
        Obstacle = words.Contains("unfit") ? new("unfit", "mend it") : null,
    };
}

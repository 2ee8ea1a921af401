using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Runtime;

namespace Kapell.Node.Starting;

internal enum NodeKind { None, Simulated, Host, Isolated }

/// <summary>The processes of a start, in their order. Each starts the next one that the plan needs.</summary>
internal enum ProcessRole { Launcher, NamespaceEntry, NodeSupervisor, Server }

/// <summary>How <c>kapell up</c> starts a cluster: a pure function of its <see cref="StartFacts"/>.</summary>
/// <param name="Why">The reason for the kind of node.</param>
/// <param name="Privilege">The rights that the server gets.</param>
/// <param name="Roles">This process, and those that follow it.</param>
/// <param name="Obstacle">Null for a real node.</param>
internal sealed record StartPlan(NodeKind Node, string Why, Privilege Privilege, IReadOnlyList<ProcessRole> Roles, Obstacle? Obstacle)
{
    public const string WithRealNode = "the same command with --node real";
    private const string OtherFolder = "choose another folder with --data-dir";

    public ProcessRole Role => Roles[0];

    public bool IsReal => Node is NodeKind.Host or NodeKind.Isolated;

    public bool IsInNode => Node == NodeKind.Isolated && Role == ProcessRole.Server;

    /// <exception cref="UpException">The start is refused.</exception>
    /// <exception cref="FlagException">A flag does not suit the folder's node.</exception>
    public static StartPlan Decide(StartFacts facts)
    {
        RefuseConflicts(facts);
        Obstacle? obstacle = FindObstacle(facts);
        if (obstacle is not null)
        {
            RefuseWithoutContainers(facts, obstacle);
        }

        (NodeKind node, string why) = facts switch
        {
            { HasNoNode: true } => (NodeKind.None, "of --no-node"),
            _ when obstacle is not null => (NodeKind.Simulated, obstacle.Why),
            { Former: FormerNode.Isolated } => (NodeKind.Isolated, "it was so in this data folder before"),
            { FlagOfHost: { } flag } => (NodeKind.Host, $"of --{flag}"),
            { Former: FormerNode.Host } => (NodeKind.Host, "it has run on this machine itself"), // which has its hostPath volumes
            { IsNamed: true } => (NodeKind.Isolated, "the cluster has a name"),
            { Caller: Privilege.Root } => (NodeKind.Host, "root starts a cluster without a name"),
            _ => (NodeKind.Isolated, "an ordinary user starts it"),
        };
        bool entersNamespace = node == NodeKind.Isolated && facts.Caller == Privilege.User;
        ProcessRole[] roles = Array.FindAll(Enum.GetValues<ProcessRole>(), role => role switch
        {
            ProcessRole.Launcher => facts.Detaches,
            ProcessRole.NamespaceEntry => entersNamespace,
            ProcessRole.NodeSupervisor => node == NodeKind.Isolated && !facts.IsInNode,
            _ => true,
        });
        StartPlan plan = new(node, why, entersNamespace ? Privilege.UserNamespace : facts.Caller, roles, obstacle);
        Check.That(plan.IsReal || !facts.HadRealNode); // or its pods would only seem to run
        Check.That(!plan.IsReal || facts.IsLinux);
        Check.That(node != NodeKind.Host || plan.Privilege == Privilege.Root);
        Check.That(node == NodeKind.Isolated || !facts.IsInNode);
        return plan;
    }

    private static void RefuseConflicts(StartFacts facts)
    {
        switch (facts)
        {
            case { Detaches: true, IsLinux: false }:
                throw new UpException("--detach needs Linux", "start it without, in a terminal of its own");
            case { HasNoNode: true, HadRealNode: true }:
                throw new UpException($"{facts.DataDir} has a real node, whose pods --no-node would abandon", OtherFolder);
            case { Former: FormerNode.Isolated, IsInNode: false, FlagOfHost: { } flag }:
                throw new FlagException(
                    $"--{flag} is not for this cluster, whose node is isolated; give the flag at a new cluster's first start");
            case { IsForeign: true }:
                throw new UpException($"{facts.DataDir} belongs to another user, who could put there what root then runs",
                    $"{OtherFolder}; or take this one over, with all that is in it: chown -R root: {ShellText.Quote(facts.DataDir)}");
            case { WantedNode: NodeChoice.Simulated, HadRealNode: true }:
                throw new UpException($"{facts.DataDir} has a real node, whose pods would only seem to run with --node simulated",
                    OtherFolder);
        }
    }

    private static Obstacle? FindObstacle(StartFacts facts) => facts switch
    {
        { HasNoNode: true } or { WantedNode: NodeChoice.Simulated } => new("--node says so", WithRealNode),
        { IsLinux: false } => new("containers need Linux", "run the node image in Docker: kapell images build --node, on Linux"),
        { Caller: Privilege.Root } or { IsInNode: true } => facts.Obstacle,
        { FlagOfHost: { } flag } => new($"containers need root with --{flag}", facts.WithSudo),
        { Former: FormerNode.Host } => new("containers need root", facts.WithSudo),
        { Obstacle: null, WantedNode: NodeChoice.Auto, Former: FormerNode.Simulated } =>
            new("it was so in this data folder before", WithRealNode),
        _ => facts.Obstacle,
    };

    private static void RefuseWithoutContainers(StartFacts facts, Obstacle obstacle)
    {
        string? refusal = facts switch
        {
            { HadRealNode: true } => $"{facts.DataDir} has a real node, but",
            { WantedNode: NodeChoice.Real, HasNoNode: false } => "the node must be real, but",
            { FlagOfRealNode: { } flag } => $"--{flag} needs a real node, and this cluster would have none, because",
            { HasNoNode: true } => null,
            { HostsClusters: true } => "hosted clusters need a real node, and this one would be simulated, because",
            { HasIpv6: true } => "IPv6 needs a real node, and this one would be simulated, because",
            _ => null,
        };
        if (refusal is not null)
        {
            throw new UpException($"{refusal} {obstacle.Why}", obstacle.Next);
        }
    }
}

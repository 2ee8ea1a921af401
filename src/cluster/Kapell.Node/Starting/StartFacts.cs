namespace Kapell.Node.Starting;

/// <summary>The node that a data folder has had. A restored one was real, and has no place yet on the host or in isolation.</summary>
internal enum FormerNode { None, Simulated, Restored, Host, Isolated }

/// <summary>The rights of a process. An ordinary user runs containers as the root of a user namespace.</summary>
internal enum Privilege { Root, User, UserNamespace }

/// <summary>The reason why a node cannot run containers, and how to change that.</summary>
internal sealed record Obstacle(string Why, string Next);

/// <summary>All that decides a start. The command gives the flags, and <see cref="StartProbe"/> adds the folder and the machine.</summary>
/// <param name="WantedNode">The value of <c>--node</c>.</param>
internal sealed record StartFacts(string DataDir, string WantedNode)
{
    public bool HasNoNode { get; init; }
    public bool Detaches { get; init; }
    public bool IsNamed { get; init; }
    public bool HostsClusters { get; init; }
    public bool HasIpv6 { get; init; }

    /// <summary>A flag that is set, and that no isolated node can follow.</summary>
    public string? FlagOfHost { get; init; }

    /// <summary>A flag that is set, and that needs containers.</summary>
    public string? FlagOfRealNode { get; init; }

    /// <summary>The next step for a user who needs root.</summary>
    public string WithSudo { get; init; } = "the same command with sudo";

    public FormerNode Former { get; init; }

    /// <summary>True if root starts a simulated node's folder that another user owns.</summary>
    public bool IsForeign { get; init; }

    public bool IsLinux { get; init; } = true;
    public Privilege Caller { get; init; }

    /// <summary>True if this process runs in the folder's isolated node.</summary>
    public bool IsInNode { get; init; }

    /// <summary>Null if the machine lets the caller run containers, or if none are wanted.</summary>
    public Obstacle? Obstacle { get; init; }

    public bool HadRealNode => Former is FormerNode.Restored or FormerNode.Host or FormerNode.Isolated;
}

using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Acts;

/// <summary>Rotates the cluster's keys, restarts the pods that have read the former CA, and retires that.</summary>
internal sealed class KeyRotation(bool isInterrupted) : Act("rotate-keys", isInterrupted)
{
    private const string Rotate = "kapell certificates rotate-authority";

    /// <summary>The commands that complete a rotation. No DaemonSet rolls out while a node is dead.</summary>
    public static string[] Finish { get; } =
    [
        Canary.Configure("rotated"), // A new canary needs its ConfigMap, which the episode may have pruned.
        $"{Application.Restart} daemonset/canary",
        Application.RolledOut,
        "kubectl rollout status daemonset/canary --timeout=10s",
        $"{Rotate} | grep 'no longer trusted'",
    ];

    protected override string[] LastCommands => Finish;

    public static IEnumerable<Step> Choices(Shape _) => BothWays(static isInterrupted => new KeyRotation(isInterrupted));

    protected override string[] Commands(YearCluster cluster) => [Rotate];
}

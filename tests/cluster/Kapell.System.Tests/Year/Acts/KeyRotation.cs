using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Acts;

/// <summary>Rotates the cluster's keys, restarts the pods that have read the former CA, and retires that.</summary>
internal sealed class KeyRotation(bool isInterrupted) : Act("rotate-keys", isInterrupted)
{
    private const string Rotate = "kapell certificates rotate-authority";
    private const string Restart = $"{Application.Restart} daemonset/canary";
    private const string CanaryRolledOut = "kubectl rollout status daemonset/canary --timeout=10s";
    private const string Retired = "grep 'no longer trusted'";

    /// <summary>The commands that complete a rotation. No DaemonSet rolls out while a node is dead.</summary>
    public static string[] Finish { get; } =
    [
        Canary.Configure("rotated"), // A new canary needs its ConfigMap, which the episode may have pruned.
        Restart,
        Application.RolledOut,
        CanaryRolledOut,

        // A server's removal during a rotation makes a second one follow, for which the pods must start once more.
        $"{Rotate} >/tmp/rotated && {{ {Retired} /tmp/rotated || {Restart}; }}",
        Application.RolledOut,
        CanaryRolledOut,
        $"{Retired} /tmp/rotated || {Rotate} | {Retired}",
    ];

    protected override string[] LastCommands => Finish;

    public static IEnumerable<Step> Choices(Shape _) => BothWays(static isInterrupted => new KeyRotation(isInterrupted));

    protected override string[] Commands(YearCluster cluster) => [Rotate];
}

using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Acts;

/// <summary>Restores the database's newest copy into a new claim, and deletes that again.</summary>
internal sealed class VolumeRestore(bool isInterrupted) : Act("restore-volume", isInterrupted)
{
    private const string Delete = "kubectl delete pvc earlier --ignore-not-found";

    /// <summary>The claim that fills a disk in the same episode is deleted only later.</summary>
    private const string OneVolumeIsLeft = "kubectl get pv --no-headers | grep -v ' default/greedy-' | wc -l | grep -x 1";

    protected override string[] LaterCommands =>
        ["kapell volumes | grep -E '^default/earlier +[a-z0-9]+ +[1-9][0-9]+Mi'", Delete, OneVolumeIsLeft];

    public static IEnumerable<Step> Choices(Shape _) => BothWays(static isInterrupted => new VolumeRestore(isInterrupted));

    protected override string[] Commands(YearCluster cluster) => [$"{Delete}; kapell volumes restore {VolumeMove.Claim} --to earlier"];
}

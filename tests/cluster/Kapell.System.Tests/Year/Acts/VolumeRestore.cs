using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Acts;

/// <summary>Restores the database's newest copy into a new claim, and deletes that again.</summary>
internal sealed class VolumeRestore(bool isInterrupted) : Act("restore-volume", isInterrupted)
{
    private const string Delete = "kubectl delete pvc earlier --ignore-not-found";

    protected override string[] LaterCommands =>
        ["kapell volumes | grep -E '^default/earlier +[a-z0-9]+ +[1-9][0-9]+Mi'", Delete, "kubectl get pv -oname | wc -l | grep -x 1"];

    public static IEnumerable<Step> Choices(Shape _) => BothWays(static isInterrupted => new VolumeRestore(isInterrupted));

    protected override string[] Commands(YearCluster cluster) => [$"{Delete}; kapell volumes restore {VolumeMove.Claim} --to earlier"];
}

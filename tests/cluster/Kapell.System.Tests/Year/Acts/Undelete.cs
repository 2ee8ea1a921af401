using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Acts;

/// <summary>Deletes a namespace by mistake, and restores it from a backup.</summary>
internal sealed class Undelete(bool isInterrupted) : Act("undelete", isInterrupted)
{
    private const string Backup = "/run/lab/disk/undelete.backup";

    private const string Archive = """
        {apiVersion: v1, kind: Namespace, metadata: {name: archive}}
        ---
        {apiVersion: v1, kind: Secret, metadata: {name: word, namespace: archive}, stringData: {a: b}}
        """;

    protected override string[] LaterCommands => ["kubectl get secret word -n archive -ojsonpath={.data.a} | base64 -d | grep -x b"];

    public static IEnumerable<Step> Choices(Shape _) => BothWays(static isInterrupted => new Undelete(isInterrupted));

    protected override string[] Commands(YearCluster cluster) =>
    [
        Machine.Apply(Archive),
        $"rm -f {Backup}; kapell backup save {Backup}",
        "kubectl delete namespace archive --ignore-not-found",
        $"kapell restore {Backup} --only archive",
    ];
}

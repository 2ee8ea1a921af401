using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Acts;

/// <summary>Moves the database to the first server, and after the faults back.</summary>
internal sealed class VolumeMove(bool isInterrupted) : Act("move-volume", isInterrupted, Shape.DatabaseWorker)
{
    public const string Claim = "default/data-db-0";

    /// <summary>No later step of the episode would find the database on its worker.</summary>
    public override bool StopsMachine => true;

    protected override string[] LaterCommands => [$"kapell volumes move {Claim} {Shape.DatabaseWorker}"];

    public static IEnumerable<Step> Choices(Shape _) => BothWays(static isInterrupted => new VolumeMove(isInterrupted));

    // A drain in the same episode may have cordoned either node, and would end that only later.
    protected override string[] Commands(YearCluster cluster) =>
        [$"kubectl uncordon {cluster.Servers[0].Name} {Shape.DatabaseWorker}; kapell volumes move {Claim} {cluster.Servers[0].Name}"];
}

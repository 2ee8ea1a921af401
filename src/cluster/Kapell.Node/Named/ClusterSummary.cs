using Kapell.Cluster.DataFolder;
using Kapell.Node.Runtime;

namespace Kapell.Node.Named;

/// <summary>One row of <c>kapell list</c>.</summary>
/// <param name="Name">Null for a cluster that is known only by its folder.</param>
/// <param name="Nodes">The number of real nodes on this machine; null if unknown.</param>
internal sealed record ClusterSummary(string? Name, string Kind, string State, int? Nodes, string? Server, string? Registry, string Folder)
{
    /// <summary>Lists the named clusters, the usual ones, and those that have had a real node in any other folder.</summary>
    /// <param name="usual">The folders that <c>up</c> takes without flags.</param>
    public static IEnumerable<ClusterSummary> OfMachine(IEnumerable<string> usual) => ClusterCatalog.Visible
        .SelectMany(static catalog => catalog.Layouts)
        .Concat(usual.Select(static folder => new ClusterLayout(folder)).Where(static l => Directory.Exists(l.Conf)))
        .Concat(new PodCidrFiles(PodCidrFiles.DefaultFolder).Clusters())
        .DistinctBy(static l => l.DataDir).Select(Of);

    private static ClusterSummary Of(ClusterLayout layout)
    {
        try
        {
            NamedCluster? named = NamedCluster.In(layout);
            Dictionary<string, string> settings = new KeptFlags(layout).ReadInForce().ToDictionary(static s => s.Name, static s => s.Text);
            string state = (InstanceLock.Holder(layout), File.Exists(layout.ReadyFile)) switch
            {
                (null, _) => "stopped",
                (_, false) => "starting",
                _ => "running",
            };
            if (File.Exists(layout.JoinedFile))
            {
                return new ClusterSummary(null, "node", state, 1, null, null, layout.DataDir);
            }

            int nodes = (NodeChoice.HasRealNode(layout) ? 1 : 0) + (named is null ? 0 : Worker.Of(named).Length);
            bool hasStarted = File.Exists(layout.FormatFile), hasRegistry = settings.GetValueOrDefault("registry") == "true";
            return new ClusterSummary(named?.Name, "cluster", state, nodes,
                hasStarted ? "https://127.0.0.1:" + settings.GetValueOrDefault("secure-port", "6443") : null,
                hasRegistry ? "localhost:" + settings.GetValueOrDefault("registry-port", "5000") : null, layout.DataDir);
        }
        catch (Exception e) when (e is UpException or IOException or UnauthorizedAccessException)
        {
            return new ClusterSummary(null, "cluster", "unreadable", null, null, null, layout.DataDir);
        }
    }
}

using Kapell.WebConsole.Cluster;
using Kapell.WebConsole.Live;
using Kapell.WebConsole.Quorum;

namespace Kapell.WebConsole;

/// <summary>The data sources of a console. The page hides views that have no source.</summary>
internal sealed record ConsoleParts
{
    /// <summary>The source of the Quorum view; null if there is neither a lab nor a store.</summary>
    public IQuorum? Quorum { get; init; }

    /// <summary>The source of the cluster views; null without a cluster.</summary>
    public ClusterQueries? Questions { get; init; }

    /// <summary>The page's title: the name of a lab or a server.</summary>
    public string Title { get; init; } = "";

    /// <summary>The views that are pushed to every browser whenever they change.</summary>
    public IReadOnlyList<ILiveView> Live { get; init; } = [];
}

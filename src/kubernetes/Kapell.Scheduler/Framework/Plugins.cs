namespace Kapell.Scheduler.Framework;

/// <summary>The result of a filter for one node. Null reasons mean that the pod fits.</summary>
/// <param name="Unresolvable">True if removing pods from the node cannot help (upstream's UnschedulableAndUnresolvable).</param>
public readonly record struct FilterResult(IReadOnlyList<string>? Reasons, bool Unresolvable)
{
    /// <summary>The result for a node that passes the filter.</summary>
    public static readonly FilterResult Fits = new(null, false);

    /// <summary>True if the node passed the filter.</summary>
    public bool IsFit => Reasons is null;

    /// <summary>Rejects a node for reasons that preemption might resolve.</summary>
    public static FilterResult Unschedulable(params IReadOnlyList<string> reasons) => new(reasons, false);

    /// <summary>Rejects a node for reasons that preemption cannot resolve.</summary>
    public static FilterResult Never(params IReadOnlyList<string> reasons) => new(reasons, true);
}

/// <summary>A plugin that decides whether a pod can run on a node. The same pod and node must give the same result.</summary>
public interface IFilterPlugin
{
    /// <summary>The plugin's name in the scheduler configuration.</summary>
    string Name { get; }

    /// <summary>Checks whether the pod can run on the node.</summary>
    FilterResult Filter(PodInfo pod, NodeInfo node);

    /// <summary>
    /// False if the filter would accept every node for this pod and can be skipped. Called once per pod, after
    /// <see cref="ICyclePlugin.Begin"/>.
    /// </summary>
    bool Concerns(PodInfo pod) => true;

    /// <summary>
    /// The queueing hint: true if the change may make a pod that this plugin rejected schedulable. If in doubt, return true.
    /// </summary>
    bool MayHelp(PodInfo pod, ClusterChange change) => true;
}

/// <summary>
/// A plugin that precomputes state from all nodes for each pod, like upstream's PreFilter. Only one scheduling cycle runs at a time.
/// </summary>
public interface ICyclePlugin
{
    /// <summary>Precomputes the plugin's state for a pod, before any node is filtered.</summary>
    void Begin(PodInfo pod, IReadOnlyCollection<NodeInfo> nodes);

    /// <summary>
    /// True if the state from <see cref="Begin"/> depends on this node's pods, and so must be recomputed when a simulation changes them.
    /// </summary>
    bool Minds(PodInfo pod, NodeInfo node);
}

/// <summary>A plugin that ranks the nodes that passed the filters.</summary>
public interface IScorePlugin
{
    /// <summary>The highest normalized score.</summary>
    const long ScoreMax = 100;

    /// <summary>The plugin's name in the scheduler configuration.</summary>
    string Name { get; }

    /// <summary>The factor by which the plugin's normalized scores are multiplied.</summary>
    int Weight { get; }

    /// <summary>Prepares scoring. Called once per pod, before any node is scored.</summary>
    /// <param name="pod">The pod being scheduled.</param>
    /// <param name="fitting">The nodes that will be scored.</param>
    /// <returns>False if all nodes would get the same score, so the plugin can be skipped.</returns>
    bool BeginScore(PodInfo pod, IReadOnlyList<NodeInfo> fitting) => true;

    /// <summary>Returns the node's raw score, which <see cref="Normalize"/> then maps to 0..100.</summary>
    long Score(PodInfo pod, NodeInfo node);

    /// <summary>Maps the scores of all feasible nodes to 0..100, where 100 is best.</summary>
    void Normalize(Span<long> scores)
    {
    }
}

/// <summary>A plugin that reserves resources for a pod and persists them before the binding (upstream's Reserve and PreBind).</summary>
public interface IReservePlugin
{
    /// <summary>Reserves resources in memory. Called right after the node is selected, before the next pod is scheduled.</summary>
    void Reserve(PodInfo pod, string node);

    /// <summary>Whether <see cref="PrepareAsync"/> has anything to do for this pod.</summary>
    bool HasWork(PodInfo pod);

    /// <summary>
    /// Persists the reservation. Runs concurrently with other pods' scheduling and may take minutes. If it throws, the pod is not bound.
    /// </summary>
    Task PrepareAsync(PodInfo pod, string node, CancellationToken stopping);

    /// <summary>Undoes the reservation after a failed binding.</summary>
    void Release(PodInfo pod);
}

/// <summary>The default normalization of scores.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/helper/normalize_score.go</remarks>
public static class Scores
{
    /// <summary>Scales the scores so that the highest becomes 100. With <c>reverse</c>, each result is subtracted from 100.</summary>
    public static void ScaleToMax(Span<long> scores, bool reverse)
    {
        long max = 0;
        foreach (long score in scores)
        {
            max = Math.Max(max, score);
        }

        for (int i = 0; i < scores.Length; i++)
        {
            long scaled = max == 0 ? 0 : scores[i] * IScorePlugin.ScoreMax / max;
            scores[i] = reverse ? IScorePlugin.ScoreMax - scaled : scaled;
        }
    }
}

using Kapell.Client;
using Kapell.Story.Answers;
using Kapell.Story.History;

namespace Kapell.Story.Asking;

/// <summary>
/// Queries the history for the consequences of one write. It filters by uid, to avoid reading a busy cluster's other writes.
/// </summary>
internal sealed class PathFinder(HistoryClient history)
{
    private const int WritesMax = 2000;
    private const int ObjectsMax = 100; // their uids must fit into a URL
    private const int RequestsMax = 20;
    private static readonly TimeSpan PathTime = TimeSpan.FromMinutes(2);

    /// <summary>
    /// The tolerance for record timestamps: watches of different resources deliver writes slightly late and out of order.
    /// </summary>
    private static readonly TimeSpan Disorder = TimeSpan.FromSeconds(1);

    /// <summary>Returns the latest writes by human users, newest first.</summary>
    public async Task<IReadOnlyList<ObjectWrite>> RequestsAsync(DateTimeOffset since, CancellationToken cancellation) =>
    [
        .. (await history.AskAsync(new HistoryQuery { Since = since, OnlyPeople = true, WithoutEvents = true, Limit = 2 * RequestsMax },
            cancellation)).Writes.Where(static w => w.IsWanted).Reverse().Take(RequestsMax),
    ];

    /// <summary>Finds the write with a revision among the newest 2000 of a time range, or returns null.</summary>
    public async Task<ObjectWrite?> FindAsync(long revision, DateTimeOffset since, DateTimeOffset until, CancellationToken cancellation) =>
        (await history.AskAsync(new HistoryQuery { Since = since, Until = until, Limit = WritesMax }, cancellation))
            .Writes.FirstOrDefault(w => w.Revision == revision && w.Group != ObjectPlace.HistoryGroup);

    /// <summary>Returns the gaps in the time of a write's consequences or, without a write, those since a time.</summary>
    public async Task<IReadOnlyList<Gap>> GapsAsync(DateTimeOffset? write, DateTimeOffset since, CancellationToken cancellation) =>
        (await history.AskAsync(new HistoryQuery { Since = write ?? since, Until = write + PathTime, Limit = 1 }, cancellation)).Gaps;

    /// <summary>Returns a write and its consequences within the next two minutes.</summary>
    public async Task<IReadOnlyList<PathStep>> FollowAsync(ObjectWrite first, CancellationToken cancellation)
    {
        HistoryQuery span = new() { Since = first.At - Disorder, Until = first.At + PathTime, Limit = WritesMax };
        IReadOnlyList<ObjectWrite> writes;
        string[] asked, uids = [first.Uid];
        do
        {
            // Each round finds one more level of dependents.
            asked = uids;
            writes = [first, .. (await history.AskAsync(span with { Related = asked }, cancellation)).Writes
                .Where(w => w.Revision > first.Revision)];
            uids = [.. asked.Union(writes.Where(static w => w.Message.Length == 0).Select(static w => w.Uid)).Take(ObjectsMax)];
        }
        while (uids.Length > asked.Length);

        if (writes.Any(static w => w.Resource == "pods"
            && w.Changes.Any(static c => c.Path.StartsWith("status", StringComparison.Ordinal))))
        {
            // EndpointSlices are owned by their service, not by the pods that they list, so they need a separate query.
            writes = [.. writes.UnionBy((await history.AskAsync(
                span with { Resource = Resources.EndpointSlices.GroupResource, Namespace = first.Namespace }, cancellation)).Writes,
                static w => w.Revision)];
        }

        return ChangePath.Of(writes, first.Revision);
    }
}

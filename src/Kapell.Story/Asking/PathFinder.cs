using Kapell.Client;
using Kapell.Story.Answers;
using Kapell.Story.History;

namespace Kapell.Story.Asking;

/// <summary>Asks the history for what followed from one write, by uids, so that the rest of a busy cluster is not read.</summary>
internal sealed class PathFinder(HistoryClient history)
{
    private const int WritesMax = 2000;
    private const int ObjectsMax = 100; // their uids must fit into a URL
    private const int RequestsMax = 20;
    private static readonly TimeSpan PathTime = TimeSpan.FromMinutes(2);

    /// <summary>Watches of different resources report writes a little late, and not in their order.</summary>
    private static readonly TimeSpan Disorder = TimeSpan.FromSeconds(1);

    /// <summary>The latest writes of people, newest first.</summary>
    public async Task<IReadOnlyList<ObjectWrite>> RequestsAsync(DateTimeOffset since, CancellationToken cancellation) =>
    [
        .. (await history.AskAsync(new HistoryQuestion { Since = since, OnlyPeople = true, WithoutEvents = true, Limit = 2 * RequestsMax },
            cancellation)).Writes.Where(static w => w.IsWanted).Reverse().Take(RequestsMax),
    ];

    /// <summary>The write with a revision, if it is among the newest ones of the time span.</summary>
    public async Task<ObjectWrite?> FindAsync(long revision, DateTimeOffset since, DateTimeOffset until, CancellationToken cancellation) =>
        (await history.AskAsync(new HistoryQuestion { Since = since, Until = until, Limit = WritesMax }, cancellation))
            .Writes.FirstOrDefault(w => w.Revision == revision && w.Group != ObjectPlace.HistoryGroup);

    /// <summary>The first write, and those that followed within two minutes.</summary>
    public async Task<IReadOnlyList<PathStep>> FollowAsync(ObjectWrite first, CancellationToken cancellation)
    {
        HistoryQuestion span = new() { Since = first.At - Disorder, Until = first.At + PathTime, Limit = WritesMax };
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
            // An EndpointSlice belongs to its service, not to the pods that it lists.
            writes = [.. writes.UnionBy((await history.AskAsync(
                span with { Resource = Resources.EndpointSlices.GroupResource, Namespace = first.Namespace }, cancellation)).Writes,
                static w => w.Revision)];
        }

        return ChangePath.Of(writes, first.Revision);
    }
}

using System.Text.Json;
using Kapell.Client;
using Kapell.Component;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Finds the workloads that lack pods because their controller's last attempt to create one has failed.</summary>
internal static class RefusedWorkloads
{
    private const int WorkloadsMax = 20;

    /// <param name="words">A part of the errors that are wanted.</param>
    public static async Task<List<string>> ListErrorsAsync(KubeClient client, string words, CancellationToken stopping)
    {
        List<string> errors = [];
        IEnumerable<KubeObject> failures = (await ListEventsAsync(client, "", "reason=FailedCreate", stopping))
            .Where(failure => failure.Root.Text("message").Contains(words, StringComparison.Ordinal));
        foreach (KubeObject failure in failures.DistinctBy(static e => e.Root.Get("involvedObject").Text("uid")).Take(WorkloadsMax))
        {
            JsonElement owner = failure.Root.Get("involvedObject");
            if (await FindOwnerAsync(client, owner, stopping) is { } workload
                && await FindLastAsync(client, owner.Text("kind"), workload, stopping) is { } last)
            {
                errors.Add(last.Root.Text("message"));
            }
        }

        return errors;
    }

    /// <returns>The event of the last attempt; null if that has succeeded, or no pod is lacking.</returns>
    public static async Task<KubeObject?> FindLastAsync(KubeClient client, string kind, KubeObject workload, CancellationToken stopping) =>
        LacksPods(kind, workload)
        && await ListEventsAsync(client, workload.Namespace, $"involvedObject.uid={workload.Uid}", stopping) is [var last, ..]
        && last.Root.Text("reason") == "FailedCreate" ? last : null;

    /// <summary>Lists events, the last one first. A revision is a number without leading zeros.</summary>
    private static async Task<KubeObject[]> ListEventsAsync(KubeClient client, string space, string selector, CancellationToken stopping) =>
        [.. (await client.ListAsync(Resources.Events, space, ListOptions.None with { FieldSelector = selector }, stopping)).Items
            .OrderByDescending(static e => e.ResourceVersion.Length)
            .ThenByDescending(static e => e.ResourceVersion, StringComparer.Ordinal)];

    private static async Task<KubeObject?> FindOwnerAsync(KubeClient client, JsonElement owner, CancellationToken stopping)
    {
        GroupVersionResource? resource = owner.Text("kind") switch
        {
            "ReplicaSet" => Resources.ReplicaSets,
            "StatefulSet" => Resources.StatefulSets,
            "DaemonSet" => Resources.DaemonSets,
            "Job" => Resources.Jobs,
            _ => null,
        };
        ObjectKey key = new(owner.Text("namespace"), owner.Text("name"));
        return resource is { } kind && await client.FindAsync(kind, key, stopping) is { } found && found.Uid == owner.Text("uid")
            ? found : null;
    }

    private static bool LacksPods(string kind, KubeObject workload) => kind switch
    {
        "DaemonSet" => workload.Status.Long("currentNumberScheduled") < workload.Status.Long("desiredNumberScheduled"),
        "Job" => !workload.Status.Items("conditions").Any(static c => c.Text("status") == "True"), // neither ended nor suspended
        _ => workload.Status.Long("replicas") < workload.Spec.Long("replicas"),
    };
}

using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Queues;
using Kapell.Core.Pods;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;
using Microsoft.Extensions.Logging;

namespace Kapell.Scheduler.Groups;

/// <summary>Writes the conditions of PodGroups in the background, and retries failed writes. Thread-safe.</summary>
internal sealed class GroupStatusWriter(KubeClient client, OptionalInformer groups, TimeProvider time)
    : IReconciler<(ObjectKey Group, string Type)>
{
    private const string InitiallyScheduled = "PodGroupInitiallyScheduled";
    private readonly WorkQueue<(ObjectKey Group, string Type)> _queue = new(time);
    private readonly ConcurrentDictionary<(ObjectKey Group, string Type), Condition> _wanted = new();

    public string Name => "podgroup-status";

    public static bool WasScheduled(KubeObject group) => group.Condition(InitiallyScheduled).Text("status") == "True";

    public Task RunAsync(ILogger log, CancellationToken stopping) =>
        new ReconcilerHost<(ObjectKey Group, string Type)>(this, _queue, log).RunAsync(1, stopping);

    public void Scheduled(KubeObject group) => Want(group, InitiallyScheduled, "True", "Scheduled", "the required pods are bound to nodes");

    public void Unschedulable(KubeObject group, string why) => Want(group, InitiallyScheduled, "False", "Unschedulable", why);

    public void Preempted(KubeObject group) =>
        Want(group, "DisruptionTarget", "True", "PreemptionByScheduler", "preempting to accommodate a higher priority pod");

    public async Task<ReconcileResult> ReconcileAsync((ObjectKey Group, string Type) key, CancellationToken cancellation)
    {
        if (!_wanted.TryGetValue(key, out Condition? wanted))
        {
            return ReconcileResult.Done;
        }

        // A true condition is final. The resourceVersion of the cached group keeps a stale cache from reverting it.
        if (groups.Get(key.Group) is { } group && group.Uid == wanted.Uid && group.Condition(key.Type) is var old
            && old.Text("status") != "True" && old.Text("message") != wanted.Message)
        {
            await client.UpdateStatusAsync(Resources.PodGroups, key.Group, With(group, key.Type, old, wanted), cancellation);
        }

        _wanted.TryRemove(KeyValuePair.Create(key, wanted));
        return ReconcileResult.Done;
    }

    private JsonObject With(KubeObject group, string type, JsonElement old, Condition wanted)
    {
        JsonObject condition = new()
        {
            ["type"] = type, ["status"] = wanted.Status, ["reason"] = wanted.Reason, ["message"] = wanted.Message,
            ["observedGeneration"] = group.Generation,
            ["lastTransitionTime"] = old.Text("status") == wanted.Status ? old.Text("lastTransitionTime")
                : KubeTime.Format(time.GetUtcNow()),
        };
        JsonObject json = group.ToNode();
        json.ObjectOrNew("status")["conditions"] = new JsonArray(
            [.. group.Status.Items("conditions").Where(c => c.Text("type") != type).Select(static c => JsonObject.Create(c)), condition]);
        return json;
    }

    private void Want(KubeObject group, string type, string status, string reason, string message)
    {
        Condition wanted = new(group.Uid, status, reason, message);
        _wanted.AddOrUpdate((group.Key, type), wanted, (_, known) => known.Uid == group.Uid && known.Status == "True" ? known : wanted);
        _queue.Add((group.Key, type));
    }

    /// <param name="Uid">The UID of the group.</param>
    private sealed record Condition(string Uid, string Status, string Reason, string Message);
}

using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Core.Services;
using Kapell.Machinery;

namespace Kapell.Controllers.Endpoints;

/// <summary>
/// The annotation with the time of the readiness change that caused the last update of an EndpointSlice. Proxies measure the network
/// programming latency from it.
/// </summary>
/// <remarks>Kubernetes: staging/src/k8s.io/endpointslice/util/trigger_time_tracker.go</remarks>
internal static class TriggerTime
{
    /// <summary>Sets the annotation in the slices to be written, or removes it where no pod's readiness has changed.</summary>
    /// <param name="before">The service's slices as they are now.</param>
    public static void Stamp(SliceChanges changes, KubeObject service, IReadOnlyList<KubeObject> pods, IReadOnlyList<KubeObject> before)
    {
        if (changes.Create.Count + changes.Update.Count == 0)
        {
            return;
        }

        HashSet<(string Uid, bool Serving)> known = [.. before.SelectMany(static s => s.Root.Items("endpoints"))
            .Select(static e => (e.Get("targetRef").Text("uid"), e.Get("conditions").Bool("serving")))];
        Dictionary<string, KubeObject> changed = pods.Where(p => !known.Contains((p.Uid, p.IsReady()))).ToDictionary(static p => p.Uid);
        foreach (JsonObject slice in changes.Create.Concat(changes.Update.Select(static u => u.Slice)))
        {
            DateTimeOffset? earliest = slice["endpoints"]!.AsArray().OfType<JsonObject>() // every planned slice has the list
                .Min(e => changed.TryGetValue(e.Object("targetRef").Text("uid"), out KubeObject? pod) ? Of(pod, service) : null);
            JsonObject metadata = slice.Child("metadata");
            if (earliest is { } time)
            {
                metadata.Child("annotations")[EndpointAnnotations.TriggerTime] = KubeTime.Format(time);
            }
            else
            {
                metadata.Object("annotations")?.Remove(EndpointAnnotations.TriggerTime);
            }
        }
    }

    // A pod that was Ready before its service existed could not be an endpoint earlier than the service.
    private static DateTimeOffset? Of(KubeObject pod, KubeObject service) =>
        !KubeTime.TryParse(pod.Condition("Ready").Text("lastTransitionTime"), out DateTimeOffset time) ? null
        : time > service.Created() ? time : service.Created();
}

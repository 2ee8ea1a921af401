using System.Text.Json;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Shared;

/// <summary>Accessors for the pod state that controllers need.</summary>
/// <remarks>Kubernetes: pkg/api/v1/pod</remarks>
internal static class PodView
{
    public static string Phase(this KubeObject pod) => pod.Status.Text("phase");

    public static string NodeName(this KubeObject pod) => pod.Spec.Text("nodeName");

    public static bool IsFinished(this KubeObject pod) => pod.Phase() is "Succeeded" or "Failed";

    /// <summary>True if the pod is neither terminal nor terminating.</summary>
    public static bool IsActive(this KubeObject pod) => !pod.IsFinished() && !pod.IsDeleting;

    /// <summary>True if the pod has been ready for at least minReadySeconds.</summary>
    public static bool IsAvailable(this KubeObject pod, long minReadySeconds, DateTimeOffset now)
    {
        JsonElement ready = pod.Condition("Ready");
        if (ready.Text("status") != "True")
        {
            return false;
        }

        return minReadySeconds == 0 || (Times.TryParse(ready.Text("lastTransitionTime"), out DateTimeOffset since)
            && (since.PlusSeconds(minReadySeconds) <= now || since.IsOfWrongClock(now)));
    }

    /// <summary>True if a past event's date is far ahead, as after a clock was set back. Nothing may wait for that date.</summary>
    public static bool IsOfWrongClock(this DateTimeOffset date, DateTimeOffset now) => date - now > TimeSpan.FromMinutes(10);

    public static DateTimeOffset ReadySince(this KubeObject pod) =>
        Times.TryParse(pod.Condition("Ready").Text("lastTransitionTime"), out DateTimeOffset t) ? t : DateTimeOffset.MinValue;

    public static DateTimeOffset Created(this KubeObject o) =>
        Times.TryParse(o.Metadata.Text("creationTimestamp"), out DateTimeOffset t) ? t : DateTimeOffset.MinValue;

    public static IEnumerable<JsonElement> SidecarStatuses(this KubeObject pod) => pod.Status.Items("initContainerStatuses")
        .Where(s => pod.Spec.Items("initContainers").Any(c => c.Text("name") == s.Text("name") && c.Text("restartPolicy") == "Always"));

    public static long MaxRestarts(this KubeObject pod) =>
        pod.Status.Items("containerStatuses").Select(c => c.Long("restartCount")).DefaultIfEmpty(0).Max();
}

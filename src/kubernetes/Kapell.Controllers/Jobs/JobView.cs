using System.Globalization;
using System.Text.Json;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Jobs;

/// <summary>Accessors for Jobs and their pods.</summary>
internal static class JobView
{
    public const string TrackingFinalizer = "batch.kubernetes.io/job-tracking";
    public const string IndexAnnotation = "batch.kubernetes.io/job-completion-index";

    public static bool IsIndexed(this KubeObject job) => job.Spec.Text("completionMode") == "Indexed";

    public static long? Completions(this KubeObject job) => job.Spec.Has("completions") ? job.Spec.Long("completions") : null;

    public static long Parallelism(this KubeObject job) => job.Spec.Long("parallelism", 1);

    public static bool HasBackoffPerIndex(this KubeObject job) => job.Spec.Has("backoffLimitPerIndex");

    /// <summary>
    /// True if a pod is replaced only once it is terminal, not when its deletion begins: with podReplacementPolicy Failed or any
    /// podFailurePolicy.
    /// </summary>
    public static bool ReplacesOnlyFailed(this KubeObject job) =>
        job.Spec.Text("podReplacementPolicy") == "Failed" || job.Spec.Has("podFailurePolicy");

    /// <summary>True if the pod has failed. A terminating pod is treated as failed, unless the Job replaces only terminal pods.</summary>
    /// <remarks>Kubernetes: pkg/controller/job/job_controller.go isPodFailed</remarks>
    public static bool HasFailed(this KubeObject pod, KubeObject job) =>
        pod.Phase() == "Failed" || (!job.ReplacesOnlyFailed() && pod.IsDeleting && pod.Phase() != "Succeeded");

    /// <summary>True if spec.managedBy names another controller (KEP-4368).</summary>
    public static bool IsManagedElsewhere(this KubeObject job) => job.Spec.Text("managedBy") is not ("" or "kubernetes.io/job-controller");

    /// <summary>Returns the Complete or Failed condition with status True, or null.</summary>
    public static JsonElement? FinishedCondition(KubeObject job)
    {
        foreach (JsonElement c in job.Status.Items("conditions"))
        {
            if (c.Text("type") is "Complete" or "Failed" && c.Text("status") == "True")
            {
                return c;
            }
        }

        return null;
    }

    public static bool HasTracking(this KubeObject pod) => pod.Metadata.Items("finalizers").Any(f => f.GetString() == TrackingFinalizer);

    /// <summary>False for a pod of an indexed Job whose index is missing or not below spec.completions.</summary>
    public static bool IsInRange(this KubeObject pod, KubeObject job) =>
        !job.IsIndexed() || (pod.CompletionIndex() >= 0 && pod.CompletionIndex() < job.Completions());

    /// <summary>Returns the pod's completion index, or -1 if it has none.</summary>
    public static int CompletionIndex(this KubeObject pod) =>
        pod.Annotations.TryGetValue(IndexAnnotation, out string? text)
            && int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int i) ? i : -1;

    /// <summary>
    /// Returns the first known of these times: when all containers and sidecars had terminated, when the pod became unready, when its
    /// deletion was requested, and when it was created.
    /// </summary>
    /// <remarks>Kubernetes: pkg/controller/job/backoff_utils.go getFinishedTime</remarks>
    public static DateTimeOffset FinishedAt(this KubeObject pod)
    {
        static DateTimeOffset? Time(string text) => Times.TryParse(text, out DateTimeOffset time) ? time : null;
        DateTimeOffset?[] ends = [.. pod.Status.Items("containerStatuses").Concat(pod.SidecarStatuses())
            .Select(static c => Time(c.Get("state", "terminated").Text("finishedAt")))];
        JsonElement ready = pod.Condition("Ready");
        return (Array.TrueForAll(ends, static e => e is not null) ? ends.Max() : null)
            ?? (ready.Text("status") == "False" ? Time(ready.Text("lastTransitionTime")) : null)
            ?? Time(pod.Metadata.Text("deletionTimestamp"))?.PlusSeconds(-pod.Metadata.Long("deletionGracePeriodSeconds"))
            ?? pod.Created();
    }
}

using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Jobs;

/// <summary>Builds a Job's pods, with the tracking finalizer and, for an indexed Job, the completion index.</summary>
/// <remarks>Kubernetes: pkg/controller/job/indexed_job_utils.go</remarks>
internal static class JobPods
{
    private const int GenerateNameMax = 58; // the API server cuts a longer prefix, and the index with it

    /// <param name="failed">With backoffLimitPerIndex, the failed pod that the new one replaces.</param>
    public static JsonObject Make(KubeObject job, int? index, KubeObject? failed)
    {
        JsonObject pod = PodControl.FromTemplate(job.Spec.Get("template"), job);
        JsonObject metadata = pod.Child("metadata");
        JsonArray finalizers = metadata["finalizers"] as JsonArray ?? [];
        if (finalizers.Parent is null)
        {
            metadata["finalizers"] = finalizers;
        }

        if (!finalizers.Any(f => (string?)f == JobView.TrackingFinalizer))
        {
            finalizers.Add((JsonNode)JobView.TrackingFinalizer);
        }

        if (index is { } i)
        {
            AddIndex(job, pod, metadata, i.ToString(CultureInfo.InvariantCulture));
            AddFailures(job, metadata, failed);
        }

        return pod;
    }

    private static void AddIndex(KubeObject job, JsonObject pod, JsonObject metadata, string index)
    {
        metadata.Child("annotations")[JobView.IndexAnnotation] = index;
        metadata.Child("labels")[JobView.IndexAnnotation] = index;
        string suffix = $"-{index}-";
        metadata["generateName"] = job.Name[..Math.Min(job.Name.Length, GenerateNameMax - suffix.Length)] + suffix;
        JsonObject spec = pod.Child("spec");
        spec["hostname"] = $"{job.Name}-{index}";
        foreach (string list in (string[])["initContainers", "containers"])
        {
            foreach (JsonObject container in (spec[list] as JsonArray ?? []).OfType<JsonObject>())
            {
                AddVariable(container);
            }
        }
    }

    private static void AddFailures(KubeObject job, JsonObject metadata, KubeObject? failed)
    {
        if (!job.HasBackoffPerIndex())
        {
            return;
        }

        (long failures, long ignored) = IndexFailure.After(job, failed);
        metadata.Child("annotations")[IndexFailure.CountAnnotation] = failures.ToString(CultureInfo.InvariantCulture);
        if (ignored > 0)
        {
            metadata.Child("annotations")[IndexFailure.IgnoredAnnotation] = ignored.ToString(CultureInfo.InvariantCulture);
        }
    }

    private static void AddVariable(JsonObject container)
    {
        JsonArray env = container["env"] as JsonArray ?? [];
        if (env.OfType<JsonObject>().Any(e => e["name"]?.GetValue<string>() == "JOB_COMPLETION_INDEX"))
        {
            return;
        }

        JsonObject variable = new()
        {
            ["name"] = "JOB_COMPLETION_INDEX",
            ["valueFrom"] = new JsonObject
            {
                ["fieldRef"] = new JsonObject { ["apiVersion"] = "v1", ["fieldPath"] = $"metadata.labels['{JobView.IndexAnnotation}']" },
            },
        };
        env.Add((JsonNode)variable);
        if (env.Parent is null)
        {
            container["env"] = env;
        }
    }
}

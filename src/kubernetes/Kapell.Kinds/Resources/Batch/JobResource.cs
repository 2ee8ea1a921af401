using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Batch;

/// <summary>
/// batch/v1 Job. Unless manualSelector is set, the selector and pod labels contain the job's UID, so that no two jobs share pods.
/// </summary>
internal static class JobResource
{
    private const string Uid = "batch.kubernetes.io/controller-uid";
    private const string Name = "batch.kubernetes.io/job-name";
    private const string LegacyUid = "controller-uid";
    private const string LegacyName = "job-name";
    private const string Tracking = "batch.kubernetes.io/job-tracking";

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "batch",
        Version = "v1",
        Kind = "Job",
        Plural = "jobs",
        Singular = "job",
        Categories = ["all"],
        Namespaced = true,
        SchemaName = "io.k8s.api.batch.v1.Job",
        StorageKey = "jobs",
        SetDefaults = PodDefaults.WithTemplate(Default, "spec", "template"),
        PrepareForCreate = PrepareForCreate,
        RepeatsName = true,
        OrphansDependents = true,
        OrphansWarning = "child pods are preserved by default when jobs are deleted; "
            + "set propagationPolicy=Background to remove them or set propagationPolicy=Orphan to suppress this warning",
        PrepareForUpdate = Strategies.UpdateWithSpecAndStatus,
        Validate = JobValidation.Job,
        Warn = PodWarnings.Template("spec", "template"),
        ValidateUpdate = JobValidation.JobUpdate,
        Subresources = [Strategies.Status("batch/v1 Job", validate: JobStatusValidation.Update)],
        UnknownField = static field => $"field label \"{field}\" not supported for batchv1.Job",
        SelectableFields = new Dictionary<string, Func<JsonElement, string>>
        {
            ["status.successful"] = static o => o.Get("status").Long("succeeded").ToString(),
        },
        Columns =
        [
            Columns.Name,
            Columns.Text("Status", "Status of the job."),
            Columns.Text("Completions", "How many of the wanted pods have succeeded."),
            Columns.Text("Duration", "How long the Job has run."),
            .. Columns.OfTemplate,
        ],
        Row = Row,
    };

    /// <summary>Applies the defaults of a job's spec.</summary>
    internal static void DefaultSpec(JsonObject spec)
    {
        if (!spec.Has("completions") && !spec.Has("parallelism"))
        {
            spec["completions"] = 1L;
        }

        spec.Remove("scheduling"); // As upstream: its feature gate is off.
        spec.Default("parallelism", 1);
        spec.Default("backoffLimit", spec.Has("backoffLimitPerIndex") ? int.MaxValue : 6);
        spec.Default("completionMode", "NonIndexed");
        spec.Default("suspend", false);
        spec.Default("manualSelector", false);
        DefaultPatterns(spec);

        spec.Default("podReplacementPolicy", spec.Has("podFailurePolicy") ? "Failed" : "TerminatingOrFailed");
    }

    internal static void DefaultPatterns(JsonObject spec)
    {
        foreach (JsonObject pattern in spec.Object("podFailurePolicy").Items("rules").SelectMany(r => r.Items("onPodConditions")))
        {
            pattern.DefaultText("status", "True");
        }
    }

    /// <summary>The labels of jobs that are copies of their template's.</summary>
    private static ConditionalWeakTable<JsonNode, object?> Borrowed { get; } = [];

    private static void Default(JsonObject o)
    {
        JsonObject spec = o.ObjectOrNew("spec");
        DefaultSpec(spec);
        if (spec.Object("template", "metadata", "labels") is { Count: > 0 } labels
            && o.Object("metadata").Object("labels") is not { Count: > 0 })
        {
            Borrowed.Add(o.ObjectOrNew("metadata")["labels"] = labels.DeepClone(), null);
        }

        o.ObjectOrNew("status");
    }

    private static void PrepareForCreate(JsonObject o, RequestFacts facts)
    {
        Strategies.CreateWithSpecAndStatus(o, facts);
        o["status"] = new JsonObject();
        o.Object("metadata").Object("annotations")?.Remove(Tracking);
        JsonObject spec = o.ObjectOrNew("spec");
        if (!spec.Bool("manualSelector"))
        {
            // Labels that the user has set are kept; validation refuses those that conflict with the generated values.
            // Kubernetes: pkg/registry/batch/job/strategy.go generateSelector
            JsonObject metadata = o.ObjectOrNew("metadata");
            JsonObject labels = spec.ObjectOrNew("template").ObjectOrNew("metadata").ObjectOrNew("labels");
            foreach ((string label, string field) in new[] { (LegacyName, "name"), (Name, "name"), (LegacyUid, "uid"), (Uid, "uid") })
            {
                labels.Default(label, metadata.Text(field));
            }

            spec.ObjectOrNew("selector").ObjectOrNew("matchLabels").Default(Uid, metadata.Text("uid"));

            // A job without labels of its own also gets the generated ones: upstream's default shares the template's map.
            if (metadata["labels"] is { } own && Borrowed.Remove(own))
            {
                metadata.Remove("labels");
            }

            Default(o);
        }
    }

    private static object?[] Row(JsonElement o, DateTimeOffset now)
    {
        JsonElement spec = o.Get("spec");
        JsonElement status = o.Get("status");
        JsonElement pod = spec.Get("template", "spec");
        long succeeded = status.Long("succeeded");
        string completions = spec.Has("completions") ? $"{succeeded}/{spec.Long("completions")}"
            : spec.Long("parallelism") > 1 ? $"{succeeded}/1 of {spec.Long("parallelism")}"
            : $"{succeeded}/1";
        return
        [
            Columns.NameOf(o),
            StatusOf(o),
            completions,
            Duration(status, now),
            HumanDuration.Age(o, now),
            Columns.ContainerNames(pod),
            Columns.ContainerImages(pod),
            Columns.LabelSelector(spec.Get("selector")),
        ];
    }

    private static string StatusOf(JsonElement o)
    {
        bool Is(string type) => o.Get("status").Items("conditions").Any(c => c.Text("type") == type && c.Text("status") == "True");
        return Is("Complete") ? "Complete"
            : Is("Failed") ? "Failed"
            : o.Get("metadata").Has("deletionTimestamp") ? "Terminating"
            : Is("Suspended") ? "Suspended"
            : Is("FailureTarget") ? "FailureTarget"
            : Is("SuccessCriteriaMet") ? "SuccessCriteriaMet"
            : "Running";
    }

    private static string Duration(JsonElement status, DateTimeOffset now) =>
        !HumanDuration.TryParse(status.Text("startTime"), out DateTimeOffset start) ? ""
        : HumanDuration.Format((HumanDuration.TryParse(status.Text("completionTime"), out DateTimeOffset end) ? end : now) - start);
}

using System.Text.Json.Nodes;
using Kapell.Core.Schedules;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Batch;

/// <summary>Validates Jobs and CronJobs.</summary>
/// <remarks>Kubernetes: pkg/apis/batch/validation</remarks>
internal static class JobValidation
{
    private const long IndexedParallelismMax = 100_000;
    private const long FailedIndexesMax = 100_000;
    private const long ManyCompletions = 100_000;
    private const long WithManyCompletionsMax = 10_000;
    private const int CronJobNameMax = 52;
    private const int ManagedByMax = 63;
    private static readonly FieldPath Spec = FieldPath.New("spec");

    private static readonly string[] ImmutableFields =
        ["selector", "completionMode", "podFailurePolicy", "backoffLimitPerIndex", "managedBy", "successPolicy"];

    public static List<FieldError> Job(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        GeneratedSelector(errors, o);
        JobSpec(errors, spec, Spec);
        string name = o.Object("metadata").Text("name"), lastHost = $"{name}-{spec.Long("completions") - 1}";
        if (spec.Text("completionMode") == "Indexed" && spec.Long("completions") > 0 && Names.IsDns1123Label(lastHost).Count > 0)
        {
            errors.Add(FieldError.Invalid(FieldPath.New("metadata", "name"), name,
                $"will not able to create pod with invalid DNS label: {lastHost}"));
        }

        if (spec.Object("selector") is { } selector)
        {
            errors.AddRange(ObjectMetaValidation.ValidateLabelSelector(selector, Spec.Child("selector")));
            Validating.SelectorMatches(
                errors, Spec.Child("template", "metadata", "labels"), selector, spec.Object("template", "metadata", "labels"));
        }
        else
        {
            errors.Add(FieldError.Required(Spec.Child("selector"), ""));
        }

        return errors;
    }

    public static List<FieldError> JobUpdate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        JsonObject? now = updated.Object("spec");
        JsonObject? before = old.Object("spec");
        // Elastic indexed jobs (KEP-3715): completions may change as long as it equals parallelism.
        bool elastic = now.Text("completionMode") == "Indexed" && now.LongOrNull("completions") == now.LongOrNull("parallelism");
        if (!elastic)
        {
            Validating.Immutable(errors, Spec.Child("completions"), now?["completions"], before?["completions"]);
        }

        foreach (string field in ImmutableFields)
        {
            Validating.Immutable(errors, Spec.Child(field), now?[field], before?[field]);
        }

        JsonObject? template = now.Object("template"), stored = before.Object("template");
        if (!IsAtRest(old) || !WithoutMutableFields(template).SameAs(WithoutMutableFields(stored)))
        {
            Validating.Immutable(errors, Spec.Child("template"), template, stored);
        }

        return errors;
    }

    public static List<FieldError> CronJob(JsonObject o)
    {
        List<FieldError> errors = [];
        string name = o.Object("metadata").Text("name");
        JsonObject? spec = o.Object("spec");
        string schedule = spec.Text("schedule");
        if (schedule.Length == 0)
        {
            errors.Add(FieldError.Required(Spec.Child("schedule"), ""));
        }
        else if (CronSchedule.FaultOf(schedule) is { } fault)
        {
            errors.Add(FieldError.Invalid(Spec.Child("schedule"), schedule, fault));
        }

        Validating.NotNegativeNumber(errors, Spec, spec, "startingDeadlineSeconds");
        if (spec.Has("timeZone") && spec.Text("timeZone") is { } zone && Zone.FaultOf(zone) is { } unknown)
        {
            errors.Add(FieldError.Invalid(Spec.Child("timeZone"), zone, unknown));
        }

        Validating.OneOf(errors, Spec.Child("concurrencyPolicy"), spec.Text("concurrencyPolicy"), "Allow", "Forbid", "Replace");
        JsonObject? job = spec.Object("jobTemplate", "spec");
        FieldPath jobPath = Spec.Child("jobTemplate", "spec");
        JobSpec(errors, job, jobPath);
        if (job.Has("selector"))
        {
            errors.Add(FieldError.Invalid(jobPath.Child("selector"), job!["selector"], "`selector` will be auto-generated"));
        }

        if (job.Bool("manualSelector"))
        {
            errors.Add(FieldError.NotSupported(jobPath.Child("manualSelector"), true, ["nil", "false"]));
        }

        Validating.NotNegativeNumber(errors, Spec, spec, "successfulJobsHistoryLimit");
        Validating.NotNegativeNumber(errors, Spec, spec, "failedJobsHistoryLimit");
        if (name.Length > CronJobNameMax)
        {
            errors.Add(FieldError.Invalid(FieldPath.New("metadata", "name"), name, $"must be no more than {CronJobNameMax} characters"));
        }

        return errors;
    }

    private static void JobSpec(List<FieldError> errors, JsonObject? spec, FieldPath path)
    {
        foreach (string field in new[]
            { "parallelism", "completions", "activeDeadlineSeconds", "backoffLimit", "ttlSecondsAfterFinished", "backoffLimitPerIndex",
                "maxFailedIndexes" })
        {
            Validating.NotNegativeNumber(errors, path, spec, field);
        }

        if (spec.Has("maxFailedIndexes") && !spec.Has("backoffLimitPerIndex"))
        {
            errors.Add(FieldError.Required(path.Child("backoffLimitPerIndex"), "when maxFailedIndexes is specified"));
        }

        if (spec.Has("completionMode"))
        {
            string mode = spec.Text("completionMode");
            PodSpecValidation.Known(errors, path.Child("completionMode"), mode, "NonIndexed", "Indexed");
            if (mode == "Indexed" && !spec.Has("completions"))
            {
                errors.Add(FieldError.Required(path.Child("completions"), "when completion mode is Indexed"));
            }

            if (mode == "Indexed" && spec.LongOrNull("parallelism") > IndexedParallelismMax)
            {
                errors.Add(FieldError.Invalid(path.Child("parallelism"), spec.LongOrNull("parallelism"),
                    $"must be less than or equal to {IndexedParallelismMax} when completion mode is Indexed"));
            }
        }

        Indexed(errors, spec, path);
        if (spec.Has("podFailurePolicy"))
        {
            JobPolicyValidation.Failure(errors, spec!, path.Child("podFailurePolicy"));
        }

        if (spec.Has("managedBy"))
        {
            Validating.RequiredName(errors, path.Child("managedBy"), spec.Text("managedBy"), static n => Names.IsDomainPrefixedPath(n));
            if (spec.Text("managedBy").Length > ManagedByMax)
            {
                errors.Add(FieldError.TooLong(path.Child("managedBy"), ManagedByMax));
            }
        }

        if (spec.Has("podReplacementPolicy"))
        {
            Validating.OneOf(errors, path.Child("podReplacementPolicy"), spec.Text("podReplacementPolicy"),
                spec.Has("podFailurePolicy") ? ["Failed"] : ["Failed", "TerminatingOrFailed"]);
        }

        PodTemplateValidation.Validate(errors, spec.Object("template"), path.Child("template"));
        string restart = spec.Object("template", "spec").Text("restartPolicy");
        if (restart == "Always")
        {
            errors.Add(FieldError.Required(path.Child("template", "spec", "restartPolicy"), "valid values: \"OnFailure\", \"Never\""));
        }
        else if (restart == "OnFailure" && spec.Has("podFailurePolicy"))
        {
            errors.Add(FieldError.Invalid(path.Child("template", "spec", "restartPolicy"), restart,
                "only \"Never\" is supported when podFailurePolicy is specified"));
        }
    }

    /// <summary>Validates the fields that require completionMode Indexed.</summary>
    private static void Indexed(List<FieldError> errors, JsonObject? spec, FieldPath path)
    {
        const string NeedsIndexes = "requires indexed completion mode";
        bool indexed = spec.Text("completionMode") == "Indexed";
        foreach (string field in new[] { "backoffLimitPerIndex", "maxFailedIndexes", "successPolicy" })
        {
            if (!indexed && spec.Has(field))
            {
                errors.Add(FieldError.Invalid(path.Child(field), spec![field], NeedsIndexes));
            }
        }

        if (indexed && spec.LongOrNull("maxFailedIndexes") > spec.LongOrNull("completions"))
        {
            errors.Add(FieldError.Invalid(path.Child("maxFailedIndexes"), spec.LongOrNull("maxFailedIndexes"),
                "must be less than or equal to completions"));
        }

        if (indexed && spec.Has("backoffLimitPerIndex"))
        {
            FailedIndexLimits(errors, spec, path);
        }

        if (indexed && spec.Has("successPolicy"))
        {
            JobPolicyValidation.Success(errors, spec!, path.Child("successPolicy"));
        }
    }

    /// <summary>Bounds the failed indexes of a job, because its status lists them.</summary>
    private static void FailedIndexLimits(List<FieldError> errors, JsonObject? spec, FieldPath path)
    {
        if (spec.Long("maxFailedIndexes") is > FailedIndexesMax and long failed)
        {
            errors.Add(FieldError.Invalid(path.Child("maxFailedIndexes"), failed, $"must be less than or equal to {FailedIndexesMax}"));
        }

        if (spec.Long("completions") <= ManyCompletions)
        {
            return;
        }

        if (!spec.Has("maxFailedIndexes"))
        {
            errors.Add(FieldError.Required(path.Child("maxFailedIndexes"),
                $"must be specified when completions is above {ManyCompletions}"));
        }

        foreach (string field in new[] { "parallelism", "maxFailedIndexes" }.Where(f => spec.Long(f) > WithManyCompletionsMax))
        {
            errors.Add(FieldError.Invalid(path.Child(field), spec.Long(field), $"must be less than or equal to {WithManyCompletionsMax} "
                + $"when completions are above {ManyCompletions} and used with backoff limit per index"));
        }
    }

    private static void GeneratedSelector(List<FieldError> errors, JsonObject o)
    {
        JsonObject? spec = o.Object("spec");
        if (spec.Bool("manualSelector") || spec.Object("selector") is not { } selector)
        {
            return;
        }

        string uid = o.Object("metadata").Text("uid");
        string name = o.Object("metadata").Text("name");
        JsonObject? labels = spec.Object("template", "metadata", "labels");
        FieldPath path = Spec.Child("template", "metadata", "labels");
        Dictionary<string, string> generated = new(StringComparer.Ordinal)
        {
            ["controller-uid"] = uid,
            ["job-name"] = name,
            ["batch.kubernetes.io/controller-uid"] = uid,
            ["batch.kubernetes.io/job-name"] = name,
        };
        foreach ((string label, string expected) in generated)
        {
            if (labels.Has(label) && labels.Text(label) != expected)
            {
                errors.Add(FieldError.Invalid(path, labels, $"must be '{expected}'"));
            }
            else if (!labels.Has(label))
            {
                errors.Add(FieldError.Required(path.Key(label), $"must be '{expected}'"));
            }
        }

        if (!Validating.TrySelector(selector, out LabelSelector parsed) || !parsed.Matches(generated))
        {
            errors.Add(FieldError.Invalid(Spec.Child("selector"), selector, "`selector` not auto-generated"));
        }
    }

    /// <summary>True for a suspended job that has no active pods, and that has never started or is reported as suspended.</summary>
    private static bool IsAtRest(JsonObject job)
    {
        JsonObject? status = job.Object("status");
        return job.Object("spec").Bool("suspend") && status.Long("active") == 0 && (!status.Has("startTime")
            || status.Items("conditions").Any(static c => c.Text("type") == "Suspended" && c.Text("status") == "True"));
    }

    /// <summary>
    /// Returns the part of a pod template that is immutable even while the job is suspended: all but the scheduling directives (KEP-2926)
    /// and
    /// the containers' resources (KEP-5440).
    /// </summary>
    private static JsonObject WithoutMutableFields(JsonObject? template)
    {
        JsonObject rest = template?.DeepClone().AsObject() ?? [], metadata = rest.ObjectOrNew("metadata"), pod = rest.ObjectOrNew("spec");
        Array.ForEach(["labels", "annotations"], field => metadata.Remove(field));
        Array.ForEach(["nodeSelector", "tolerations", "schedulingGates"], field => pod.Remove(field));
        pod.ObjectOrNew("affinity").Remove("nodeAffinity");
        foreach (JsonObject container in pod.Items("containers").Concat(pod.Items("initContainers")))
        {
            container.Remove("resources");
        }

        return rest;
    }
}

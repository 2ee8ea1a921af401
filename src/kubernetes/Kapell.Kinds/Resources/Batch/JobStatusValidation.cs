using System.Text.Json.Nodes;
using Kapell.ApiServer.Tables;
using Kapell.Kinds.Resources.Shared;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Batch;

/// <summary>Validates updates of a Job's status, which another controller may write (spec.managedBy, KEP-4368).</summary>
/// <remarks>Kubernetes: pkg/apis/batch/validation ValidateJobStatusUpdate</remarks>
internal static class JobStatusValidation
{
    private const string Complete = "Complete";
    private const string Failed = "Failed";
    private const string FailureTarget = "FailureTarget";
    private const string CriteriaMet = "SuccessCriteriaMet";
    private const string Uncounted = "uncountedTerminatedPods";
    private static readonly FieldPath Status = FieldPath.New("status");

    public static List<FieldError> Update(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = StatusValidation.Counts(updated, "active", "succeeded", "failed", "ready", "terminating");
        JsonObject? spec = old.Object("spec"), now = updated.Object("status"), before = old.Object("status");
        errors.AddRange(ConditionFaults(now, before).Select(static f => FieldError.InvalidWithoutValue(Status.Child("conditions"), f)));
        UncountedPods(errors, now);
        Counters(errors, spec, now, before);
        Times(errors, spec, now, before);
        Indexes(errors, spec, now);
        return errors;
    }

    private static bool Is(JsonObject? status, string type, string value = "True") =>
        status.Items("conditions").Any(c => c.Text("type") == type && c.Text("status") == value);

    private static bool IsFinished(JsonObject? status) => Is(status, Complete) || Is(status, Failed);

    private static FieldError Invalid(JsonObject? status, string field, string why) =>
        FieldError.Invalid(Status.Child(field), status?[field], why);

    private static IEnumerable<string> ConditionFaults(JsonObject? now, JsonObject? before)
    {
        foreach (string success in new[] { Complete, CriteriaMet }.Where(type => Is(now, type)))
        {
            foreach (string failure in new[] { Failed, FailureTarget }.Where(type => Is(now, type)))
            {
                yield return $"cannot set {success}=True and {failure}=true conditions";
            }
        }

        foreach ((string terminal, string interim) in new[] { (Failed, FailureTarget), (Complete, CriteriaMet) })
        {
            if (Is(now, terminal) && !Is(now, interim))
            {
                yield return $"cannot set {terminal}=True condition without the {interim}=true condition";
            }
        }

        foreach (string lost in new[] { Failed, Complete, FailureTarget, CriteriaMet }.Where(type => Is(before, type) && !Is(now, type)))
        {
            yield return $"cannot disable the {(lost == CriteriaMet ? "" : "terminal ")}{lost}=True condition";
        }

        if (Is(before, Complete) && !Is(before, CriteriaMet) && Is(now, CriteriaMet))
        {
            yield return "cannot set SuccessCriteriaMet=True for Job already has Complete=true conditions";
        }
    }

    private static void UncountedPods(List<FieldError> errors, JsonObject? now)
    {
        HashSet<string> seen = [];
        foreach (string list in (ReadOnlySpan<string>)["succeeded", "failed"])
        {
            foreach ((int i, string uid) in now.Object(Uncounted).Texts(list).Index())
            {
                if (uid.Length == 0 || !seen.Add(uid))
                {
                    FieldPath at = Status.Child(Uncounted, list).Index(i);
                    errors.Add(uid.Length == 0 ? FieldError.Invalid(at, uid, "must not be empty") : FieldError.Duplicate(at, uid));
                }
            }
        }

        if (seen.Count > 0 && IsFinished(now))
        {
            errors.Add(Invalid(now, Uncounted, "must be empty for finished job"));
        }
    }

    private static void Counters(List<FieldError> errors, JsonObject? spec, JsonObject? now, JsonObject? before)
    {
        string[] ended = IsFinished(now) ? ["active", "terminating"] : [];
        errors.AddRange(ended.Where(f => now.Long(f) > 0).Select(f => Invalid(now, f, $"{f}>0 is invalid for finished job")));
        if (now.LongOrNull("ready") > now.Long("active"))
        {
            errors.Add(Invalid(now, "ready", "cannot set more ready pods than active"));
        }

        // An elastic indexed job that shrinks loses the successes of its highest indexes.
        bool isElastic = spec.Text("completionMode") == "Indexed" && spec.Long("completions") == spec.Long("parallelism");
        string[] monotonic = isElastic ? ["failed"] : ["failed", "succeeded"];
        errors.AddRange(monotonic.Where(f => now.Long(f) < before.Long(f))
            .Select(f => FieldError.Invalid(Status.Child(f), now.Long(f), $"cannot decrease the {f} counter")));
    }

    private static void Times(List<FieldError> errors, JsonObject? spec, JsonObject? now, JsonObject? before)
    {
        const string Start = "startTime", End = "completionTime";
        static DateTimeOffset? Time(JsonObject? status, string field) =>
            HumanDuration.TryParse(status.Text(field), out DateTimeOffset time) ? time : null;
        if (now.Has(End) != Is(now, Complete))
        {
            errors.Add(now.Has(End)
                ? Invalid(now, End, "cannot set completionTime when there is no Complete=True condition")
                : FieldError.Required(Status.Child(End), "completionTime is required for Complete jobs"));
        }

        if (Time(now, End) < Time(now, Start))
        {
            errors.Add(Invalid(now, End, "must be equal to or after `startTime`"));
        }

        if (now.Has(End) && before.Has(End) && Time(now, End) != Time(before, End))
        {
            errors.Add(Invalid(now, End, Validating.FieldIsImmutable));
        }

        bool neverStarts = spec.Bool("suspend") && spec.LongOrNull("completions") == 0;
        if (IsFinished(now) && !now.Has(Start) && !neverStarts)
        {
            errors.Add(FieldError.Required(Status.Child(Start), "startTime is required for finished job"));
        }

        bool resumes = Is(before, "Suspended") && Is(now, "Suspended", "False");
        if (before.Has(Start) && Time(now, Start) != Time(before, Start) && !spec.Bool("suspend") && !resumes)
        {
            errors.Add(Invalid(now, Start, "field is immutable for unsuspended job once set"));
        }
    }

    private static void Indexes(List<FieldError> errors, JsonObject? spec, JsonObject? now)
    {
        if (now.Text("completedIndexes").Length > 0 && spec.Text("completionMode") != "Indexed")
        {
            errors.Add(Invalid(now, "completedIndexes", "cannot set non-empty completedIndexes when non-indexed completion mode"));
        }

        if (now.Has("failedIndexes") && !spec.Has("backoffLimitPerIndex"))
        {
            errors.Add(Invalid(now, "failedIndexes", "cannot set non-null failedIndexes when backoffLimitPerIndex is null"));
        }

        List<(long First, long Last)> all = [];
        foreach (string field in (ReadOnlySpan<string>)["completedIndexes", "failedIndexes"])
        {
            string? fault = JobPolicyValidation.FaultOfIndexes(now.Text(field), spec.Long("completions"), out List<(long, long)> intervals);
            all.AddRange(intervals);
            if (fault is not null)
            {
                errors.Add(Invalid(now, field, $"error parsing {field}: {fault}"));
            }
        }

        all.Sort();
        for (int i = 1; i < all.Count; i++)
        {
            if (all[i].First <= all[i - 1].Last)
            {
                errors.Add(Invalid(now, "failedIndexes", $"failedIndexes and completedIndexes overlap at index: {all[i].First}"));
                return;
            }
        }
    }
}

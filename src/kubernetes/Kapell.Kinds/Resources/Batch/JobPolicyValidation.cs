using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Batch;

/// <summary>Validates a job's podFailurePolicy and successPolicy.</summary>
/// <remarks>Kubernetes: pkg/apis/batch/validation validatePodFailurePolicy, validateSuccessPolicy</remarks>
internal static class JobPolicyValidation
{
    private const int RulesMax = 20;
    private const int ExitCodesMax = 255;
    private const int PatternsMax = 20;
    private const int IndexesLengthMax = 64 * 1024;

    public static void Failure(List<FieldError> errors, JsonObject spec, FieldPath path)
    {
        JsonObject? policy = spec.Object("podFailurePolicy");
        FieldPath rulesPath = path.Child("rules");
        if (policy.Array("rules") is { Count: > RulesMax } many)
        {
            errors.Add(FieldError.TooMany(rulesPath, many.Count, RulesMax));
        }

        JsonObject? pod = spec.Object("template", "spec");
        string[] containers = [.. pod.Items("containers").Concat(pod.Items("initContainers")).Select(c => c.Text("name"))];
        int i = 0;
        foreach (JsonObject rule in policy.Items("rules"))
        {
            FieldPath at = rulesPath.Index(i++);
            Action(errors, rule.Text("action"), spec.Has("backoffLimitPerIndex"), at.Child("action"));
            bool conditions = rule.HasItems("onPodConditions");
            if (rule.Object("onExitCodes") is { } codes)
            {
                ExitCodes(errors, codes, containers, at.Child("onExitCodes"));
            }

            Conditions(errors, rule, at.Child("onPodConditions"));
            if (rule.Has("onExitCodes") == conditions)
            {
                errors.Add(FieldError.InvalidWithoutValue(at, conditions
                    ? "specifying both OnExitCodes and OnPodConditions is not supported"
                    : "specifying one of OnExitCodes and OnPodConditions is required"));
            }
        }
    }

    public static void Success(List<FieldError> errors, JsonObject spec, FieldPath path)
    {
        JsonObject? policy = spec.Object("successPolicy");
        FieldPath rulesPath = path.Child("rules");
        if (!policy.HasItems("rules"))
        {
            errors.Add(FieldError.Required(rulesPath, "at least one rules must be specified when the successPolicy is specified"));
        }

        if (policy.Array("rules") is { Count: > RulesMax } many)
        {
            errors.Add(FieldError.TooMany(rulesPath, many.Count, RulesMax));
        }

        long completions = spec.Long("completions");
        int i = 0;
        foreach (JsonObject rule in policy.Items("rules"))
        {
            SuccessRule(errors, rule, completions, rulesPath.Index(i++));
        }
    }

    private static void SuccessRule(List<FieldError> errors, JsonObject rule, long completions, FieldPath path)
    {
        long? count = rule.LongOrNull("succeededCount");
        if (count is null && !rule.Has("succeededIndexes"))
        {
            errors.Add(FieldError.Required(path, "at least one of succeededCount or succeededIndexes must be specified"));
        }

        List<(long First, long Last)> intervals = [];
        if (rule.Has("succeededIndexes"))
        {
            string text = rule.Text("succeededIndexes");
            if (text.Length > IndexesLengthMax)
            {
                errors.Add(FieldError.TooLong(path.Child("succeededIndexes"), IndexesLengthMax));
            }
            else if (FaultOfIndexes(text, completions, out intervals) is { } fault)
            {
                errors.Add(FieldError.Invalid(path.Child("succeededIndexes"), text, "error parsing succeededIndexes: " + fault));
            }
        }

        Validating.NotNegativeNumber(errors, path, rule, "succeededCount");
        if (count > completions)
        {
            errors.Add(FieldError.Invalid(path.Child("succeededCount"), count,
                $"must be less than or equal to {completions} (the number of specified completions)"));
        }

        long indexes = intervals.Sum(static i => i.Last - i.First + 1);
        if (rule.Has("succeededIndexes") && count > indexes)
        {
            errors.Add(FieldError.Invalid(path.Child("succeededCount"), count,
                $"must be less than or equal to {indexes} (the number of indexes in the specified succeededIndexes field)"));
        }
    }

    /// <summary>Validates an index list such as <c>1,3-5</c>: ascending and below completions. Returns the error, or null.</summary>
    public static string? FaultOfIndexes(string text, long completions, out List<(long First, long Last)> intervals)
    {
        intervals = [];
        long last = -1;
        foreach (string interval in text.Length == 0 ? [] : text.Split(','))
        {
            string[] ends = interval.Split('-');
            if (ends.Length > 2)
            {
                return $"the fragment \"{interval}\" violates the requirement that an index interval can have at most two parts separated "
                    + $"by '-'";
            }

            long[] numbers = new long[ends.Length];
            for (int i = 0; i < ends.Length; i++)
            {
                if (!int.TryParse(ends[i], System.Globalization.NumberStyles.AllowLeadingSign,
                    System.Globalization.CultureInfo.InvariantCulture, out int number))
                {
                    return $"cannot convert string to integer for index: \"{ends[i]}\"";
                }

                numbers[i] = number;
                if (number >= completions)
                {
                    return $"too large index: \"{ends[i]}\"";
                }
            }

            if (numbers[0] <= last)
            {
                return $"non-increasing order, previous: {last}, current: {numbers[0]}";
            }

            if (numbers.Length == 2 && numbers[0] >= numbers[1])
            {
                return $"non-increasing order, previous: {numbers[0]}, current: {numbers[1]}";
            }

            last = numbers[^1];
            intervals.Add((numbers[0], last));
        }

        return null;
    }

    private static void Action(List<FieldError> errors, string action, bool perIndex, FieldPath path)
    {
        switch (action)
        {
            case "":
                errors.Add(FieldError.Required(path, "valid values: [\"Count\" \"FailIndex\" \"FailJob\" \"Ignore\"]"));
                break;
            case "FailIndex" when !perIndex:
                errors.Add(FieldError.Invalid(path, action, "requires the backoffLimitPerIndex to be set"));
                break;
            default:
                Validating.OneOf(errors, path, action, "Count", "FailIndex", "FailJob", "Ignore");
                break;
        }
    }

    private static void ExitCodes(List<FieldError> errors, JsonObject codes, string[] containers, FieldPath path)
    {
        string how = codes.Text("operator");
        if (how.Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("operator"), "valid values: [\"In\" \"NotIn\"]"));
        }
        else
        {
            Validating.OneOf(errors, path.Child("operator"), how, "In", "NotIn");
        }

        if (codes.Has("containerName") && !containers.Contains(codes.Text("containerName")))
        {
            errors.Add(FieldError.Invalid(
                path.Child("containerName"), codes.Text("containerName"),
                "must be one of the container or initContainer names in the pod template"));
        }

        FieldPath valuesPath = path.Child("values");
        long[] values = [.. (codes.Array("values") ?? []).Select(v => v.AsLong() ?? 0)];
        if (values.Length == 0)
        {
            errors.Add(FieldError.Invalid(valuesPath, codes.Array("values"), "at least one value is required"));
        }
        else if (values.Length > ExitCodesMax)
        {
            errors.Add(FieldError.TooMany(valuesPath, values.Length, ExitCodesMax));
        }

        for (int i = 0; i < values.Length; i++)
        {
            if (how == "In" && values[i] == 0)
            {
                errors.Add(FieldError.Invalid(valuesPath.Index(i), 0, "must not be 0 for the In operator"));
            }

            if (Array.IndexOf(values, values[i]) < i)
            {
                errors.Add(FieldError.Duplicate(valuesPath.Index(i), values[i]));
            }
        }

        if (!values.SequenceEqual(values.Order()))
        {
            errors.Add(FieldError.Invalid(valuesPath, codes.Array("values"), "must be ordered"));
        }
    }

    private static void Conditions(List<FieldError> errors, JsonObject rule, FieldPath path)
    {
        if (rule.Array("onPodConditions") is { Count: > PatternsMax } many)
        {
            errors.Add(FieldError.TooMany(path, many.Count, PatternsMax));
        }

        int i = 0;
        foreach (JsonObject pattern in rule.Items("onPodConditions"))
        {
            FieldPath at = path.Index(i++);
            Validating.Messages(errors, at.Child("type"), pattern.Text("type"), Names.IsQualifiedName(pattern.Text("type")));
            Validating.OneOf(errors, at.Child("status"), pattern.Text("status"), "False", "True", "Unknown");
        }
    }
}

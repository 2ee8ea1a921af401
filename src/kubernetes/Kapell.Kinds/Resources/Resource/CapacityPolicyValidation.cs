using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Resource;

/// <summary>Validates the requestPolicy of a device's capacity: the amounts in which claims may consume a shared device.</summary>
/// <remarks>Kubernetes: pkg/apis/resource/validation validateRequestPolicy</remarks>
internal static class CapacityPolicyValidation
{
    private const int ValuesMax = 10;

    /// <param name="path">The path of the policy.</param>
    /// <param name="isShared">The device's allowMultipleAllocations.</param>
    public static void Validate(List<FieldError> errors, FieldPath path, JsonObject? capacity, bool isShared)
    {
        if (capacity.Object("requestPolicy") is not { } policy)
        {
            return;
        }

        bool discrete = policy.HasItems("validValues"), range = policy.Has("validRange");
        if (!isShared || (discrete && range))
        {
            errors.Add(FieldError.Forbidden(path, !isShared ? "allowMultipleAllocations must be true"
                : "exactly one policy can be specified, cannot specify \"validValues\" and \"validRange\" at the same time"));
            return;
        }

        if (!discrete && !range)
        {
            return;
        }

        string field = discrete ? "validValues" : "validRange";
        Quantity total = Amount(capacity, "value") ?? Quantity.Zero;
        if (Amount(policy, "default") is not { } preset)
        {
            errors.Add(FieldError.Required(path.Child("default"), $"required when {field} is defined"));
        }
        else if (discrete)
        {
            Values(errors, path.Child(field), [.. policy.Array(field)!.Select(AmountOf)], preset, total);
        }
        else
        {
            Range(errors, path.Child(field), policy.Object(field), preset, total);
        }
    }

    private static Quantity? Amount(JsonObject? holder, string name) => Quantities.TryGet(holder, name, out Quantity value) ? value : null;

    // Decoding has checked that each value is a quantity or null.
    private static Quantity AmountOf(JsonNode? value) => Quantity.TryParse(value?.ToString(), out Quantity amount) ? amount : Quantity.Zero;

    private static void Check(List<FieldError> errors, bool holds, FieldPath path, Quantity value, string detail) =>
        Validating.Messages(errors, path, value.ToString(), holds ? [] : [detail]);

    private static void Values(List<FieldError> errors, FieldPath path, Quantity[] values, Quantity preset, Quantity total)
    {
        if (values.Length > ValuesMax)
        {
            errors.Add(FieldError.TooMany(path, values.Length, ValuesMax));
            return;
        }

        foreach ((int i, Quantity value) in values.Index())
        {
            Check(errors, i == 0 || values[i - 1] <= value, path.Index(i), value, "values must be sorted in ascending order");
            Check(errors, value <= total, path.Index(i), value, $"option is larger than capacity value: {total}");
            if (Array.IndexOf(values, value) < i)
            {
                errors.Add(FieldError.Duplicate(path.Index(i), value.ToString()));
            }
        }

        Check(errors, values.Contains(preset), path, preset, "default value is not valid according to the requestPolicy");
    }

    private static void Range(List<FieldError> errors, FieldPath path, JsonObject? range, Quantity preset, Quantity total)
    {
        if (Amount(range, "min") is not { } min)
        {
            errors.Add(FieldError.Required(path.Child("min"), "required when validRange is defined"));
            return;
        }

        Check(errors, min <= total, path.Child("min"), min, $"min is larger than capacity value: {total}");
        Check(errors, preset >= min, path.Child("default"), preset, $"default is less than min: {min}");
        Quantity[] onSteps = [preset];
        if (Amount(range, "max") is { } max)
        {
            Check(errors, min <= max, path.Child("max"), min, $"min is larger than max: {max}");
            Check(errors, max <= total, path.Child("max"), max, $"max is larger than capacity value: {total}");
            Check(errors, preset <= max, path.Child("default"), preset, $"default is more than max: {max}");
            onSteps = [preset, max];
        }

        if (Amount(range, "step") is { } step)
        {
            Steps(errors, path.Child("step"), step, min, onSteps, total);
        }
    }

    private static void Steps(List<FieldError> errors, FieldPath path, Quantity step, Quantity min, Quantity[] onSteps, Quantity total)
    {
        // Whole numbers are not converted to milli-units, because large capacities would overflow.
        Quantity[] all = [step, min, .. onSteps];
        bool whole = all.All(static q => q == Quantity.FromValue(q.Value, q.Format));
        bool exact = whole || all.All(static q => q == Quantity.FromMilliValue(q.MilliValue, q.Format));
        if (step.Sign <= 0 || !exact)
        {
            errors.Add(FieldError.Invalid(path, step.ToString(),
                step.Sign <= 0 ? "must be greater than zero" : "value cannot be represented as a milli value"));
            return;
        }

        Int128 Units(Quantity q) => whole ? q.Value : q.MilliValue;
        Check(errors, min.Add(step) <= total, path, step, $"one step {min.Add(step)} is larger than capacity value: {total}");
        foreach (Quantity value in onSteps)
        {
            Check(errors, (Units(value) - Units(min)) % Units(step) == 0, path, value,
                $"value is not a multiple of a given step ({step}) from ({min})");
        }
    }
}

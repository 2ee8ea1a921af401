using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Cel;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.Kinds.Resources.ApiExtensions;

/// <summary>
/// Validates the CEL rules (x-kubernetes-validations) in a CRD's schema: they must compile, and their estimated costs must stay below the
/// limits per rule and per schema.
/// </summary>
/// <remarks>Kubernetes: k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation</remarks>
internal sealed class RuleValidation
{
    private const string Rules = "x-kubernetes-validations";
    private const ulong CostMax = 10_000_000;
    private const ulong TotalMax = 100_000_000;
    private const int CulpritsMax = 4;
    private readonly List<FieldError> _errors = [];
    private readonly List<(FieldPath Path, ulong Cost)> _costs = [];
    private ulong _total;

    /// <summary>Validates the fields of each rule without compiling its expressions.</summary>
    public static void Fields(List<FieldError> errors, JsonObject schema, FieldPath path)
    {
        int i = 0;
        foreach (JsonObject rule in schema.Items(Rules))
        {
            FieldPath at = path.Child(Rules).Index(i++);
            string text = rule.Text("rule").Trim(), message = rule.Text("message"), place = rule.Text("fieldPath");
            if (text.Length == 0)
            {
                errors.Add(FieldError.Required(at.Child("rule"), "rule is not specified"));
            }
            else if (message.Length > 0 && message.Trim().Length == 0)
            {
                errors.Add(FieldError.Invalid(at.Child("message"), message, "must be non-empty if specified"));
            }
            else if (HasLines(message.Trim()))
            {
                errors.Add(FieldError.Invalid(at.Child("message"), message, "must not contain line breaks"));
            }
            else if (HasLines(text) && message.Length == 0)
            {
                errors.Add(FieldError.Required(at.Child("message"), "message must be specified if rule contains line breaks"));
            }

            if (rule.Text("messageExpression") is { Length: > 0 } expression && expression.Trim().Length == 0)
            {
                errors.Add(FieldError.Required(at.Child("messageExpression"), "messageExpression must be non-empty if specified"));
            }

            if (rule.Has("reason"))
            {
                Validating.OneOf(errors, at.Child("reason"), rule.Text("reason"), "FieldValueDuplicate", "FieldValueForbidden",
                    "FieldValueInvalid", "FieldValueRequired");
            }

            if (place.Length > 0 && SchemaPaths.Find(schema, place) is null)
            {
                errors.Add(FieldError.Invalid(at.Child("fieldPath"), place, "must be a valid path"));
            }
        }
    }

    /// <param name="schema">A schema that has passed the structural validation.</param>
    public static List<FieldError> Validate(StructuralSchema schema, FieldPath path)
    {
        RuleValidation validation = new();
        validation.Check(schema, path, isObject: true, times: 1, broken: null);
        if (validation._total > TotalMax)
        {
            validation._errors.AddRange(
                validation._costs.Where(static c => c.Cost >= TotalMax / 100).OrderByDescending(static c => c.Cost).Take(CulpritsMax)
                .Select(static c => FieldError.Forbidden(c.Path,
                    "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema")));
            validation._errors.Add(FieldError.Forbidden(path,
                TooMuch("x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema", validation._total, TotalMax)));
        }

        return validation._errors;
    }

    /// <param name="times">The maximum number of such values in one object (cardinality); null if unbounded.</param>
    /// <param name="broken">The outermost enclosing list whose items cannot be correlated with old values; null if none.</param>
    private void Check(StructuralSchema schema, FieldPath path, bool isObject, ulong? times, FieldPath? broken)
    {
        if (schema.Json[Rules] is JsonArray { Count: > 0 })
        {
            RulesOf(isObject || schema.IsEmbedded ? schema.AsObject() : schema, path, times, broken);
        }

        foreach ((string name, StructuralSchema property) in schema.Properties)
        {
            Check(property, path.Child("properties").Key(name), false, times, broken);
        }

        if (schema.AdditionalProperties is { } values)
        {
            Check(values, path.Child("additionalProperties"), false, Times(times, schema.Json["maxProperties"].AsLong()), broken);
        }

        if (schema.Items is { } items)
        {
            Check(items, path.Child("items"), false, Times(times, schema.Json["maxItems"].AsLong()),
                broken ?? (schema.ListType == "map" ? null : path));
        }
    }

    private void RulesOf(StructuralSchema schema, FieldPath path, ulong? times, FieldPath? broken)
    {
        if (CostScope.Of(schema) is not { } scope)
        {
            _errors.Add(FieldError.Internal(path.Child(Rules),
                "internal error: failed to construct type information for x-kubernetes-validations rules: unable to convert structural "
                    + "schema to CEL declarations"));
            return;
        }

        int i = 0;
        foreach (JsonObject rule in schema.Json.Items(Rules))
        {
            FieldPath at = path.Child(Rules).Index(i++);
            string text = rule.Text("rule").Trim();
            Compile(at.Child("rule"), rule, text, schema, scope, times ?? scope.TimesMax,
                ("bool", "cel expression must evaluate to a bool", "", "estimated rule cost"));
            if (rule.Text("messageExpression") is { Length: > 0 } message)
            {
                Compile(at.Child("messageExpression"), rule, message, schema, scope, 1,
                    ("string", "messageExpression must evaluate to a string", "messageExpression ", "estimated messageExpression cost"));
            }

            bool isTransition = text.Contains("oldSelf", StringComparison.Ordinal);
            if (isTransition && broken is not null)
            {
                _errors.Add(FieldError.Invalid(at.Child("rule"), rule.Text("rule"),
                    $"oldSelf cannot be used on the uncorrelatable portion of the schema within {broken}"));
            }
            else if (!isTransition && rule.BoolOrNull("optionalOldSelf") is { } optional)
            {
                _errors.Add(FieldError.Invalid(at.Child("optionalOldSelf"), optional, "may not be set if oldSelf is not used in rule"));
            }
        }
    }

    private void Compile(FieldPath path, JsonObject rule, string text, StructuralSchema schema, CostScope scope, ulong times,
        (string Kind, string WrongKind, string Prefix, string Cost) words)
    {
        try
        {
            CelProgram program = CustomRules.Compile(text, schema);
            if (program.Kind.Length > 0 && program.Kind != words.Kind)
            {
                _errors.Add(FieldError.Invalid(path, rule, words.WrongKind));
                return;
            }

            ulong one = program.EstimateCost(scope);
            ulong cost = times != 0 && one > ulong.MaxValue / times ? ulong.MaxValue : one * times;
            _total = _total > ulong.MaxValue - cost ? ulong.MaxValue : _total + cost;
            _costs.Add((path, cost));
            if (cost > CostMax)
            {
                _errors.Add(FieldError.Forbidden(path, TooMuch(words.Cost, cost, CostMax)));
            }
        }
        catch (CelException e)
        {
            _errors.Add(FieldError.Invalid(path, rule, $"{words.Prefix}compilation failed: {e.Message}"));
        }
    }

    private static ulong? Times(ulong? outer, long? limit) =>
        outer is not { } times || limit is not { } most ? null : times != 0 && (ulong)Math.Max(0, most) > ulong.MaxValue / times
            ? ulong.MaxValue : times * (ulong)Math.Max(0, most);

    private static string TooMuch(string what, ulong cost, ulong max)
    {
        double factor = (double)cost / max;
        string text = factor > 100 ? "more than 100x" : factor.ToString(factor < 1.5 ? "F6" : "F1", CultureInfo.InvariantCulture) + "x";
        return $"{what} exceeds budget by factor of {text} (try simplifying the rule, or adding maxItems, maxProperties, and maxLength "
            + $"where arrays, maps, and strings are declared)";
    }

    private static bool HasLines(string text) => text.AsSpan().IndexOfAny('\n', '\r') >= 0;
}

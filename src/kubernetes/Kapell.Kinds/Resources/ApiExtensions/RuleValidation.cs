using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Cel;
using Kapell.Cel.Types;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.Kinds.Resources.ApiExtensions;

/// <summary>
/// Validates the CEL rules (x-kubernetes-validations) in a CRD's schema: they must compile, and their estimated costs must stay below the
/// limits per rule and per schema.
/// </summary>
/// <remarks>Kubernetes: k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation</remarks>
/// <param name="excused">The expressions that need only parse, and whose costs do not count.</param>
internal sealed class RuleValidation(IReadOnlySet<string> excused)
{
    private const string Rules = "x-kubernetes-validations";
    private const ulong CostMax = 10_000_000;
    private const ulong TotalMax = 100_000_000;
    private const int CulpritsMax = 4;
    private readonly List<FieldError> _errors = [];
    private readonly List<(FieldPath Path, string Text, ulong Cost)> _costs = [];
    private readonly HashSet<string> _refused = [];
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
    /// <param name="stored">The CRD before an update. Its expressions that this release would refuse may stay.</param>
    public static List<FieldError> Validate(StructuralSchema schema, FieldPath path, JsonObject? stored)
    {
        List<FieldError> errors = Run(schema, path, [])._errors;
        if (errors.Count == 0 || stored is null)
        {
            return errors;
        }

        IEnumerable<JsonObject> schemas =
            stored.Object("spec").Items("versions").Select(static v => v.Object("schema", "openAPIV3Schema") ?? []);
        return Run(schema, path, [.. schemas.SelectMany(old => Run(StructuralSchema.Read(old), path, [])._refused)])._errors;
    }

    private static RuleValidation Run(StructuralSchema schema, FieldPath path, HashSet<string> excused)
    {
        RuleValidation validation = new(excused);
        validation.Check(schema, path, isObject: true, times: 1, broken: null);
        if (validation._total > TotalMax)
        {
            validation._refused.UnionWith(validation._costs.Select(static c => c.Text));
            validation._errors.AddRange(
                validation._costs.Where(static c => c.Cost >= TotalMax / 100).OrderByDescending(static c => c.Cost).Take(CulpritsMax)
                .Select(static c => FieldError.Forbidden(c.Path,
                    "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema")));
            validation._errors.Add(FieldError.Forbidden(path,
                TooMuch("x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema", validation._total, TotalMax)));
        }

        return validation;
    }

    /// <param name="times">The maximum number of such values in one object (cardinality); null if unbounded.</param>
    /// <param name="broken">The outermost enclosing list whose items cannot be correlated with old values; null if none.</param>
    private void Check(StructuralSchema schema, FieldPath path, bool isObject, ulong? times, FieldPath? broken)
    {
        if (schema.Json[Rules] is JsonArray { Count: > 0 })
        {
            RulesOf(schema, path, isObject, times, broken);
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

    private void RulesOf(StructuralSchema schema, FieldPath path, bool isRoot, ulong? times, FieldPath? broken)
    {
        if (SchemaTypes.Of(schema, isRoot) is not { } self)
        {
            _errors.Add(FieldError.Internal(path.Child(Rules),
                "internal error: failed to construct type information for x-kubernetes-validations rules: unable to convert structural "
                    + "schema to CEL declarations"));
            return;
        }

        CostScope scope = new(self);
        int i = 0;
        foreach (JsonObject rule in schema.Json.Items(Rules))
        {
            FieldPath at = path.Child(Rules).Index(i++);
            string text = rule.Text("rule").Trim();
            CelProgram? program = Compile(at.Child("rule"), rule, text, scope, times ?? scope.TimesMax,
                ("bool", "cel expression must evaluate to a bool", "", "estimated rule cost"));
            if (rule.Text("messageExpression") is { Length: > 0 } message)
            {
                Compile(at.Child("messageExpression"), rule, message, scope, 1,
                    ("string", "messageExpression must evaluate to a string", "messageExpression ", "estimated messageExpression cost"));
            }

            bool isTransition = program?.Uses("oldSelf") ?? text.Contains("oldSelf", StringComparison.Ordinal);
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

    private CelProgram? Compile(FieldPath path, JsonObject rule, string text, CostScope scope, ulong times,
        (string Kind, string WrongKind, string Prefix, string Cost) words)
    {
        CelProgram? Refuse(FieldError error)
        {
            _errors.Add(error);
            _refused.Add(text);
            return null;
        }

        try
        {
            CelEnvironment environment = CustomRules.EnvironmentOf(rule, scope.Type);
            if (excused.Contains(text))
            {
                return environment.CompileStored(text);
            }

            CelProgram program = environment.Compile(text);
            if (program.Kind != words.Kind)
            {
                return Refuse(FieldError.Invalid(path, rule, words.WrongKind));
            }

            ulong one = program.EstimateCost(scope);
            ulong cost = times != 0 && one > ulong.MaxValue / times ? ulong.MaxValue : one * times;
            _total = _total > ulong.MaxValue - cost ? ulong.MaxValue : _total + cost;
            _costs.Add((path, text, cost));
            return cost > CostMax ? Refuse(FieldError.Forbidden(path, TooMuch(words.Cost, cost, CostMax))) : program;
        }
        catch (CelException e)
        {
            return Refuse(FieldError.Invalid(path, rule, $"{words.Prefix}compilation failed: {e.Message}"));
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

using System.Text.Json.Nodes;
using Kapell.Cel;
using Kapell.Cel.Types;
using Kapell.Cel.Values;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.Kinds;

/// <summary>
/// Evaluates the CEL validation rules (x-kubernetes-validations) of a custom resource. A transition rule, one that uses <c>oldSelf</c>,
/// runs only if there is an old value or optionalOldSelf is set.
/// </summary>
/// <remarks>Kubernetes: k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel</remarks>
internal sealed class CustomRules
{
    private const long CostMax = 10_000_000; // for all rules of one object
    private const string NoFurther = "no further validation rules will be run";
    private readonly Dictionary<StructuralSchema, Rule[]> _rules = [];
    private readonly HashSet<StructuralSchema> _withTransitions = []; // schemas with a transition rule at or below them

    public CustomRules(StructuralSchema schema, bool isRoot = true) => Compile(schema, isRoot);

    public bool IsEmpty => _rules.Count == 0;

    /// <summary>Runs the rules of a schema on its default: as a new value, and as an unchanged one for the transition rules.</summary>
    public static List<FieldError> CheckDefault(StructuralSchema schema, FieldPath path, bool isRoot)
    {
        Pass pass = new(null);
        new CustomRules(schema, isRoot).WalkAlone(schema.Default, schema, path, pass);
        return pass.Errors;
    }

    /// <summary>Declares <c>self</c> and <c>oldSelf</c> for one rule and its messageExpression.</summary>
    public static CelEnvironment EnvironmentOf(JsonObject rule, StaticType self) => new(new Dictionary<string, StaticType>
    {
        ["self"] = self,
        ["oldSelf"] = rule.Bool("optionalOldSelf") ? StaticType.OptionalOf(self) : self,
    });

    public List<FieldError> Check(JsonObject obj, JsonObject? old, StructuralSchema root)
    {
        if (IsEmpty)
        {
            return [];
        }

        Pass pass = new(new StrictReading(WholeNumbers.WasFloat));
        long left = CostMax;
        Walk(obj, old, isUnchanged: false, root, FieldPath.Root, pass, ref left);
        if (pass is { Errors.Count: > 0, Reading.HasMixedKinds: true } && old is not null && MixesKinds(old, root))
        {
            // An earlier release admitted the stored object, which must stay editable.
            pass = new(new StrictReading(WholeNumbers.WasFloat) { AllowsMixedKinds = true });
            left = CostMax;
            Walk(obj, old, isUnchanged: false, root, FieldPath.Root, pass, ref left);
        }

        return pass.Errors;
    }

    private bool MixesKinds(JsonObject stored, StructuralSchema root)
    {
        Pass pass = new(new StrictReading(WholeNumbers.WasFloat));
        WalkAlone(stored, root, FieldPath.Root, pass);
        return pass is { Errors.Count: > 0, Reading.HasMixedKinds: true };
    }

    private void WalkAlone(JsonNode? value, StructuralSchema schema, FieldPath path, Pass pass)
    {
        long left = CostMax;
        Walk(value, null, isUnchanged: false, schema, path, pass, ref left);
        Walk(value, value, isUnchanged: true, schema, path, pass, ref left);
    }

    private void Compile(StructuralSchema schema, bool isRoot)
    {
        if (schema.Json["x-kubernetes-validations"] is JsonArray { Count: > 0 } rules)
        {
            StaticType self = SchemaTypes.Of(schema, isRoot) ?? StaticType.Dyn;
            _rules[schema] = [.. rules.OfType<JsonObject>().Select(r => Rule.Compile(r, EnvironmentOf(r, self)))];
        }

        bool hasTransitions = _rules.GetValueOrDefault(schema, []).Any(static r => r.IsTransition);
        foreach (StructuralSchema child in schema.Properties.Values.Append(schema.Items).Append(schema.AdditionalProperties)
            .OfType<StructuralSchema>())
        {
            Compile(child, isRoot: false);
            hasTransitions |= _withTransitions.Contains(child);
        }

        if (hasTransitions)
        {
            _withTransitions.Add(schema);
        }
    }

    /// <param name="left">The remaining cost budget; negative once a limit was exceeded, which ends the walk.</param>
    private void Walk(
        JsonNode? value, JsonNode? old, bool isUnchanged, StructuralSchema schema, FieldPath path, Pass pass, ref long left)
    {
        // Validation ratcheting: only transition rules run on unchanged values, so that a stricter schema does not block other changes.
        isUnchanged = isUnchanged || (old is not null && new PriorValue(old, schema).Matches(value));
        if (value is null || (isUnchanged && !_withTransitions.Contains(schema)))
        {
            return;
        }

        foreach (Rule rule in _rules.GetValueOrDefault(schema, []))
        {
            if (left >= 0 && (rule.IsTransition ? old is not null || rule.Json.Bool("optionalOldSelf") : !isUnchanged))
            {
                Run(rule, value, old, schema, path, pass, ref left);
            }
        }

        if (value is JsonObject map)
        {
            foreach ((string name, JsonNode? child) in map)
            {
                if (schema.Property(name) is { } property)
                {
                    FieldPath at = schema.Properties.ContainsKey(name) ? path.Child(name) : path.Key(name);
                    Walk(child, (old as JsonObject)?[name], isUnchanged, property, at, pass, ref left);
                }
            }
        }
        else if (value is JsonArray list && schema.Items is { } items)
        {
            for (int i = 0; i < list.Count; i++)
            {
                Walk(list[i], Twin(list[i], old as JsonArray, schema), isUnchanged, items, path.Index(i), pass, ref left);
            }
        }
    }

    // An item can be correlated with its old value only in a list of type map.
    private static JsonNode? Twin(JsonNode? item, JsonArray? old, StructuralSchema schema) => schema.ListType != "map" ? null
        : old?.FirstOrDefault(o => schema.ListMapKeys.All(k => JsonNode.DeepEquals((o as JsonObject)?[k], (item as JsonObject)?[k])));

    private static void Run(Rule rule, JsonNode value, JsonNode? old, StructuralSchema schema, FieldPath path, Pass pass,
        ref long left)
    {
        object? Before() => JsonValues.Of(old, schema, pass.Reading);
        Dictionary<string, Func<object?>> variables = new()
        {
            ["self"] = () => JsonValues.Of(value, schema, pass.Reading),
            ["oldSelf"] = () => rule.Json.Bool("optionalOldSelf") ? JsonValues.Maybe(old is not null, Before()) : Before(),
        };
        string text = rule.Json.Text("rule").Trim();
        string named = rule.Json.Text("message").Trim() is { Length: > 0 } message ? message : text;
        long limit = Math.Min(left, CelProgram.CallCostMax), cost = 0;
        try
        {
            if (rule.Program.Run(variables, limit, out cost) is not true)
            {
                string at = rule.Json.Text("fieldPath").TrimStart('.');
                pass.Errors.Add(Error(rule.Json.Text("reason"), at.Length == 0 ? path : path.Child(at), value,
                    Message(rule, variables, text, ref left)));
            }
        }
        catch (CelException e)
        {
            pass.Errors.Add(FieldError.Invalid(path, schema.Type,
                cost > left ? $"validation failed due to running out of cost budget, {NoFurther}"
                : cost > limit ? $"'{e.Message}': {NoFurther} due to call cost exceeds limit for rule: {named}"
                : e.IsTypeMismatch
                    ? $"'{e.Message}': call arguments did not match a supported operator, function or macro signature for rule: {named}"
                : $"{e.Message} evaluating rule: {named}"));
        }

        left = cost > limit ? -1 : left - cost;
    }

    private static string Message(Rule rule, Dictionary<string, Func<object?>> variables, string text, ref long left)
    {
        Budget budget = new(Math.Min(left, CelProgram.CallCostMax));
        try
        {
            if (MessageExpression.TextOf(rule.Message?.Run(variables, budget)) is { } made)
            {
                return made;
            }
        }
        catch (CelException)
        {
            // If messageExpression fails, fall back to the static message.
        }
        finally
        {
            left -= budget.Cost;
        }

        return rule.Json.Text("message") is { Length: > 0 } message ? message : "failed rule: " + text;
    }

    // As upstream, an error shows the value only if it is a scalar.
    private static FieldError Error(string reason, FieldPath path, JsonNode value, string fault) => reason switch
    {
        "FieldValueForbidden" => FieldError.Forbidden(path, fault),
        "FieldValueRequired" => FieldError.Required(path, fault),
        "FieldValueDuplicate" => new FieldError(FieldErrorType.Duplicate, path, value is JsonValue ? value.ToJsonString() : null, fault),
        _ => value is JsonValue ? FieldError.Invalid(path, value, fault) : FieldError.InvalidWithoutValue(path, fault),
    };

    /// <summary>One walk over an object.</summary>
    private sealed record Pass(StrictReading? Reading)
    {
        public List<FieldError> Errors { get; } = [];
    }

    private sealed record Rule(JsonObject Json, CelProgram Program, CelProgram? Message, bool IsTransition)
    {
        public static Rule Compile(JsonObject json, CelEnvironment environment)
        {
            CelProgram program = environment.CompileStored(json.Text("rule"));
            CelProgram? message = json.Text("messageExpression") is { Length: > 0 } text ? environment.CompileStored(text) : null;
            return new Rule(json, program, message, program.Uses("oldSelf"));
        }
    }
}

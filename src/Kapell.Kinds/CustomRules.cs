using System.Text.Json.Nodes;
using Kapell.Cel;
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
    private const long CostMax = 10_000_000;
    private readonly Dictionary<StructuralSchema, Rule[]> _rules = [];

    public CustomRules(StructuralSchema root) => Compile(root, root.AsObject());

    public bool IsEmpty => _rules.Count == 0;

    /// <summary>Compiles one rule with <c>self</c> and <c>oldSelf</c> declared; CRD validation uses the same method.</summary>
    /// <exception cref="CelException">The rule does not compile.</exception>
    public static CelProgram Compile(string expression, StructuralSchema schema) =>
        CelProgram.Compile(expression, new Dictionary<string, CelDeclaration> { ["self"] = new(schema), ["oldSelf"] = new(schema) });

    public List<FieldError> Check(JsonObject obj, JsonObject? old, StructuralSchema root)
    {
        List<FieldError> errors = [];
        if (!IsEmpty)
        {
            long left = CostMax;
            Walk(obj, old, root, FieldPath.Root, errors, ref left);
        }

        return errors;
    }

    /// <param name="seen">The schema of <c>self</c> as the rules see it.</param>
    private void Compile(StructuralSchema schema, StructuralSchema seen)
    {
        if (schema.Json["x-kubernetes-validations"] is JsonArray { Count: > 0 } rules)
        {
            _rules[schema] = [.. rules.OfType<JsonObject>().Select(r => new Rule(r, Compile(r.Text("rule"), seen),
                r.Text("messageExpression") is { Length: > 0 } message ? Compile(message, seen) : null,
                r.Text("rule").Contains("oldSelf", StringComparison.Ordinal)))];
        }

        foreach (StructuralSchema child in schema.Properties.Values.Append(schema.Items).Append(schema.AdditionalProperties)
            .OfType<StructuralSchema>())
        {
            Compile(child, child);
        }
    }

    private void Walk(JsonNode? value, JsonNode? old, StructuralSchema schema, FieldPath path, List<FieldError> errors, ref long left)
    {
        // Validation ratcheting: unchanged values are skipped, so that a stricter schema does not block other changes.
        if (value is null || (old is not null && JsonNode.DeepEquals(value, old)))
        {
            return;
        }

        foreach (Rule rule in _rules.GetValueOrDefault(schema, []))
        {
            if (!rule.IsTransition || old is not null || rule.Json.Bool("optionalOldSelf"))
            {
                Run(rule, value, old, schema, path, errors, ref left);
            }
        }

        if (value is JsonObject map)
        {
            foreach ((string name, JsonNode? child) in map)
            {
                if (schema.Property(name) is { } property)
                {
                    Walk(child, (old as JsonObject)?[name], property, path == FieldPath.Root ? FieldPath.New(name) : path.Child(name),
                        errors, ref left);
                }
            }
        }
        else if (value is JsonArray list && schema.Items is { } items)
        {
            for (int i = 0; i < list.Count; i++)
            {
                Walk(list[i], Twin(list[i], old as JsonArray, schema), items, path.Index(i), errors, ref left);
            }
        }
    }

    // An item can be correlated with its old value only in a list of type map.
    private static JsonNode? Twin(JsonNode? item, JsonArray? old, StructuralSchema schema) => schema.ListType != "map" ? null
        : old?.FirstOrDefault(o => schema.ListMapKeys.All(k => JsonNode.DeepEquals((o as JsonObject)?[k], (item as JsonObject)?[k])));

    private static void Run(Rule rule, JsonNode value, JsonNode? old, StructuralSchema schema, FieldPath path, List<FieldError> errors,
        ref long left)
    {
        object? before = JsonValues.Of(old, schema);
        Dictionary<string, Func<object?>> variables = new()
        {
            ["self"] = () => JsonValues.Of(value, schema),
            ["oldSelf"] = () => rule.Json.Bool("optionalOldSelf") ? JsonValues.Maybe(old is not null, before) : before,
        };
        string text = rule.Json.Text("rule").Trim();
        string? fault;
        try
        {
            fault = rule.Program.Run(variables, left, out long cost) is true ? null : Message(rule, variables, text, left);
            left -= cost;
        }
        catch (CelException e)
        {
            fault = $"{text}: {e.Message}";
            left = Math.Max(0, left - 1000);
        }

        if (fault is not null)
        {
            string at = rule.Json.Text("fieldPath");
            errors.Add(Error(rule.Json.Text("reason"),
                at.Length == 0 ? path : path == FieldPath.Root ? FieldPath.New(at.TrimStart('.')) : path.Child(at.TrimStart('.')),
                schema.Type, fault));
        }
    }

    private static string Message(Rule rule, Dictionary<string, Func<object?>> variables, string text, long left)
    {
        try
        {
            if (rule.Message?.Run(variables, left, out _) is string { Length: > 0 } made)
            {
                return made;
            }
        }
        catch (CelException)
        {
            // If messageExpression fails, fall back to the static message.
        }

        return rule.Json.Text("message") is { Length: > 0 } message ? message : "failed rule: " + text;
    }

    private static FieldError Error(string reason, FieldPath path, string type, string fault) => reason switch
    {
        "FieldValueForbidden" => FieldError.Forbidden(path, fault),
        "FieldValueRequired" => FieldError.Required(path, fault),
        "FieldValueDuplicate" => FieldError.Duplicate(path, type) with { Detail = fault },
        _ => FieldError.Invalid(path, type, fault),
    };

    private sealed record Rule(JsonObject Json, CelProgram Program, CelProgram? Message, bool IsTransition);
}

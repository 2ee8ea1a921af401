using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.Cel;
using Kapell.Cel.Types;
using Kapell.Kinds.Resources.AdmissionRegistration;
using Kapell.Machinery;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Structural;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Computes a ValidatingAdmissionPolicy's <c>status.typeChecking</c>: its expressions against the kinds that it names.</summary>
/// <remarks>Kubernetes: apiserver/pkg/admission/plugin/policy/validating/typechecking.go</remarks>
internal static class PolicyTypeCheck
{
    private const int KindsMax = 10;
    private const string Metadata = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";

    /// <returns>The policy's new status; null if the status is that of its generation.</returns>
    public static JsonObject? StatusOf(KubeObject policy, ResourceSet served)
    {
        if (policy.Status.Long("observedGeneration") >= policy.Generation)
        {
            return null;
        }

        JsonElement paramKind = policy.Spec.Get("paramKind");
        StaticType parameters = served.All.FirstOrDefault(
            d => d.Kind == paramKind.Text("kind") && d.GroupVersionKind.ApiVersion == paramKind.Text("apiVersion")) is { } known
            ? Declare(known) : StaticType.Dyn;
        JsonObject? spec = policy.ToNode().Object("spec");
        (ResourceDefinition Kind, CelEnvironment Environment)[] kinds = [.. served.All
            .Where(d => policy.Spec.Get("matchConstraints").Items("resourceRules").Any(r => Names(r, d)))
            .OrderBy(static d => $"{d.Group} {d.Version} {d.Kind}", StringComparer.Ordinal).Take(KindsMax)
            .Select(d => (d, new PolicyEnvironment(Declare(d), parameters).DeclareAll(spec).Expressions))];
        JsonArray warnings = [];
        foreach ((int i, JsonElement validation) in policy.Spec.Items("validations").Index())
        {
            foreach (string field in ((string[])["expression", "messageExpression"]).Where(f => validation.Text(f).Length > 0))
            {
                string warning = string.Join('\n', kinds.Select(k => Check(validation.Text(field), k.Kind, k.Environment))
                    .OfType<string>());
                if (warning.Length > 0)
                {
                    warnings.Add((JsonNode)new JsonObject { ["fieldRef"] = $"spec.validations[{i}].{field}", ["warning"] = warning });
                }
            }
        }

        JsonObject status = policy.ToNode().Object("status")?.DeepClone().AsObject() ?? [];
        status["observedGeneration"] = policy.Generation;
        status["typeChecking"] = warnings.Count == 0 ? [] : new JsonObject { ["expressionWarnings"] = warnings };
        return status;
    }

    // Wildcards and subresources name no kind.
    private static bool Names(JsonElement rule, ResourceDefinition kind)
    {
        bool Has(string field, string value) => rule.Items(field).Any(v => v.ValueEquals(value));
        return Has("apiGroups", kind.Group) && Has("apiVersions", kind.Version) && Has("resources", kind.Plural);
    }

    private static string? Check(string expression, ResourceDefinition kind, CelEnvironment environment) =>
        environment.FindFault(expression) is { } error ? $"{kind.Group}/{kind.Version}, Kind={kind.Kind}: {error}\n" : null;

    private static StaticType Declare(ResourceDefinition kind)
    {
        JsonObject schema = kind.Custom?.Schema.AsObject().Json ?? Describe(BuiltinSchemas.Set.Get(kind.SchemaName).OpenValue);
        schema.ObjectOrNew("properties")["metadata"] = Describe(BuiltinSchemas.Set.Get(Metadata).OpenValue);
        return SchemaTypes.Of(StructuralSchema.Read(schema)) ?? StaticType.Dyn;
    }

    /// <summary>Writes a built-in type as a CRD would declare it. An int-or-string has the type dyn.</summary>
    private static JsonObject Describe(ValueSchema value) => value.Kind switch
    {
        ValueKind.Text => new() { ["type"] = "string" },
        ValueKind.Int32 or ValueKind.Int64 => new() { ["type"] = "integer" },
        ValueKind.Boolean => new() { ["type"] = "boolean" },
        ValueKind.List => new() { ["type"] = "array", ["items"] = Describe(value.Items!) },
        ValueKind.Map => new() { ["type"] = "object", ["additionalProperties"] = Describe(value.Items!) },
        ValueKind.Object when value.Type!.GoName is not ("JSONSchemaProps" or "CompositePodGroupTemplate") => new() // they are recursive
        {
            ["type"] = "object",
            ["properties"] = new JsonObject(
                value.Type.Fields.Select(static f => KeyValuePair.Create(f.Name, (JsonNode?)Describe(f.Value)))),
        },
        _ => new() { ["x-kubernetes-int-or-string"] = true },
    };
}

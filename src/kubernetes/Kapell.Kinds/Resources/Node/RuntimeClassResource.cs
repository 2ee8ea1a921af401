using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Node;

/// <summary>node.k8s.io/v1 RuntimeClass.</summary>
internal static class RuntimeClassResource
{
    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "node.k8s.io",
        Version = "v1",
        Kind = "RuntimeClass",
        Plural = "runtimeclasses",
        Singular = "runtimeclass",
        Namespaced = false,
        SchemaName = "io.k8s.api.node.v1.RuntimeClass",
        StorageKey = "runtimeclasses",
        CreateOnUpdate = true,
        UnconditionalUpdate = false,
        Default = static o =>
        {
            Quantities.Canonicalize(o.Object("overhead", "podFixed"));
        },
        Validate = static o =>
        {
            List<FieldError> errors = [];
            string handler = o.Text("handler");
            foreach (string message in Names.IsDns1123Label(handler))
            {
                errors.Add(FieldError.Invalid(FieldPath.New("handler"), handler, message));
            }

            ResourceValidation.Overhead(errors, o.Object("overhead", "podFixed"), FieldPath.New("overhead"));
            if (o.Object("scheduling") is { } scheduling)
            {
                AffinityValidation.Tolerations(errors, scheduling, FieldPath.New("scheduling", "tolerations"));
                HashSet<(string, string, string, string)> seen = [];
                foreach ((int i, JsonObject one) in scheduling.Items("tolerations").Index())
                {
                    if (!seen.Add((one.Text("key"), one.Text("operator"), one.Text("value"), one.Text("effect"))))
                    {
                        errors.Add(FieldError.Duplicate(FieldPath.New("scheduling", "tolerations").Index(i), one));
                    }
                }

                errors.AddRange(ObjectMetaValidation.ValidateLabelSelector(
                    new JsonObject { ["matchLabels"] = scheduling.Object("nodeSelector")?.DeepClone() },
                    FieldPath.New("scheduling", "nodeSelector")));
            }

            return errors;
        },
        ValidateUpdate = static (updated, old) =>
        {
            List<FieldError> errors = [];
            Validating.Immutable(errors, FieldPath.New("handler"), updated["handler"], old["handler"]);
            return errors;
        },
        Columns = [Columns.Name, Columns.Text("Handler", "The configuration of the runtime this class names."), Columns.Age],
        Row = static (o, now) => [Columns.NameOf(o), o.Text("handler"), HumanDuration.Age(o, now)],
    };
}

using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;

namespace Kapell.Kinds.CustomResources;

/// <summary>The scale subresource of a custom resource: a Scale built from the field paths in the CRD.</summary>
internal static class CustomScale
{
    public static SubresourceDefinition Of(JsonObject scale, bool hasStatus)
    {
        string[] wanted = PathOf(scale.Text("specReplicasPath"));
        string[] actual = PathOf(scale.Text("statusReplicasPath"));
        string[] selector = PathOf(scale.Text("labelSelectorPath"));
        return new SubresourceDefinition
        {
            Name = "scale", Kind = new("autoscaling", "v1", "Scale"), Verbs = ["get", "patch", "update"],
            ReplicasPath = string.Join('.', wanted),
            View = parent => View(parent, wanted, actual, selector), Merge = (parent, view) => Merge(parent, view, wanted),
            ValidateView = static view =>
            {
                List<FieldError> errors = [];
                Validating.NotNegativeNumber(errors, FieldPath.New("spec"), view.Object("spec"), "replicas");
                return errors;
            },
            PrepareForUpdate = (updated, old, _) =>
            {
                if (hasStatus)
                {
                    updated.TakeFrom("status", old);
                }

                Strategies.CountGeneration(updated, old, updated["spec"].SameAs(old["spec"]));
            },
        };
    }

    /// <summary>Validates the changed fields of a custom resource that its Scale shows.</summary>
    public static List<FieldError> Validate(JsonObject? scale, JsonObject obj, JsonObject? old)
    {
        List<FieldError> errors = [];
        foreach ((string setting, string path) in scale?.Select(static s => (s.Key, s.Value.AsText() ?? "")) ?? [])
        {
            string[] steps = PathOf(path);
            if (steps.Length == 0 || Find(obj, steps) is not { } value || JsonNode.DeepEquals(value, Find(old, steps)))
            {
                continue;
            }

            string? fault = value.AsLong() switch
            {
                _ when setting == "labelSelectorPath" => value.AsText() is null ? "should be a string" : null,
                null or < 0 => "should be a non-negative integer",
                > int.MaxValue => $"should be less than or equal to {int.MaxValue}",
                _ => null,
            };
            if (fault is not null)
            {
                errors.Add(FieldError.Invalid(FieldPath.New(path), value, fault));
            }
        }

        return errors;
    }

    private static string[] PathOf(string path) => path.Split('.', StringSplitOptions.RemoveEmptyEntries);

    private static JsonObject View(JsonObject parent, string[] wanted, string[] actual, string[] selector)
    {
        JsonObject metadata = [];
        foreach (string field in (string[])["name", "namespace", "uid", "resourceVersion", "creationTimestamp"])
        {
            metadata.TakeFrom(field, parent.Object("metadata") ?? []);
        }

        JsonObject status = new() { ["replicas"] = Find(parent, actual).AsLong() ?? 0 };
        if (selector.Length > 0 && Find(parent, selector).AsText() is { Length: > 0 } text)
        {
            status["selector"] = text;
        }

        JsonObject spec = [];
        if (Find(parent, wanted).AsLong() is { } replicas and not 0)
        {
            spec["replicas"] = replicas;
        }

        return new JsonObject { ["kind"] = "Scale", ["apiVersion"] = "autoscaling/v1", ["metadata"] = metadata, ["spec"] = spec,
            ["status"] = status };
    }

    private static JsonNode? Find(JsonNode? node, string[] path)
    {
        foreach (string name in path)
        {
            node = (node as JsonObject)?[name];
        }

        return node;
    }

    private static void Merge(JsonObject parent, JsonObject view, string[] wanted)
    {
        JsonObject at = parent;
        foreach (string name in wanted[..^1])
        {
            at = at.ObjectOrNew(name);
        }

        at[wanted[^1]] = view.Object("spec").Long("replicas");
        if (view.Object("metadata")?["resourceVersion"]?.DeepClone() is { } version)
        {
            parent.ObjectOrNew("metadata")["resourceVersion"] = version;
        }
    }
}

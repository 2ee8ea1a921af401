using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Differential.Harness;
using Kapell.Machinery;

namespace Kapell.Differential.Controllers;

/// <summary>
/// Shows whole objects without what differs by chance: generated names, hashes, allocated values, times, messages and the order of lists.
/// </summary>
internal sealed partial class Portraits(string ns)
{
    // How often an object was written depends on timing.
    private static readonly HashSet<string> Dropped =
    [
        "managedFields", "resourceVersion", "generation", "observedGeneration", "generateName", "message", "lastProbeTime",
        "creationTimestamp", "endpoints.kubernetes.io/last-change-trigger-time",
    ];

    private static readonly HashSet<string> Masked =
    [
        "pod-template-hash", "controller-revision-hash", "controller.kubernetes.io/hash", "clusterIP", "clusterIPs", "nodePort", "ca.crt",
        "token", "certificate", "volumeHandle", "extra", "request",
    ];

    private readonly Dictionary<string, string> _aliases = [];

    /// <summary>Gives an object with a generated name an alias. Interchangeable objects share theirs.</summary>
    public void Learn(KubeObject o)
    {
        bool isGenerated = o.Metadata.Has("generateName") && !o.Labels.ContainsKey("statefulset.kubernetes.io/pod-name");
        string? alias = o.Kind switch
        {
            "ReplicaSet" when o.Labels.ContainsKey("pod-template-hash") => ImageOf(o.Spec.Get("template", "spec")),
            "ControllerRevision" => ImageOf(o.Root.Get("data").Get("spec", "template").Get("spec")),
            "Pod" when isGenerated => ImageOf(o.Spec) + PlaceOf(o),
            "VolumeAttachment" => "generated",
            _ => isGenerated ? "generated" : null,
        };
        if (alias is not null)
        {
            _aliases.TryAdd(o.Name, alias);
        }
    }

    public string TitleOf(KubeObject o) => $"{o.Kind}/{Text(o.Name)}";

    public JsonNode Of(KubeObject o)
    {
        JsonObject portrait = Copy(o.Root)!.AsObject();

        // Whether a last status was written before or after an edit can depend on timing, so CI's fixed seeds leave this out.
        if (Seeds.IsChosen && o is { Kind: not "Pod", IsDeleting: false } && o.Status.Long("observedGeneration") is > 0 and long seen)
        {
            portrait.ObjectOrNew("status")["observedGeneration"] = seen == o.Metadata.Long("generation") ? "current" : "behind";
        }

        return portrait;
    }

    public static string ImageOf(JsonElement podSpec) => podSpec.Items("containers").First().Text("image");

    /// <summary>The index of a Job's pod, or the node of a DaemonSet's.</summary>
    private static string PlaceOf(KubeObject pod)
    {
        string? node = pod.Spec.Get("affinity", "nodeAffinity").Get("requiredDuringSchedulingIgnoredDuringExecution")
            .Items("nodeSelectorTerms").SelectMany(static term => term.Items("matchFields"))
            .SelectMany(static field => field.Items("values")).Select(static value => value.GetString()).FirstOrDefault();
        return (node ?? pod.Annotations.GetValueOrDefault("batch.kubernetes.io/job-completion-index")) is { } place ? "@" + place : "";
    }

    private string Text(string text) => TimeOrUid().Replace(_aliases.GetValueOrDefault(text, text), "*").Replace(ns, "NS");

    /// <returns>Null for an empty or zero value.</returns>
    private JsonNode? Copy(JsonElement value)
    {
        switch (value.ValueKind)
        {
            case JsonValueKind.Object:
                return Fields(value.EnumerateObject().Select(static field => (field.Name, field.Value)));
            case JsonValueKind.Array when value.EnumerateArray().All(static item => item.Has("type") && item.Has("status")):
                return Fields(value.EnumerateArray().Select(static condition => (condition.Text("type"), condition)));
            case JsonValueKind.Array:
                JsonNode[] items = [.. value.EnumerateArray().Select(Copy).OfType<JsonNode>()];
                return items.Length == 0 ? null : new JsonArray([.. items.OrderBy(static i => i.ToJsonString(), StringComparer.Ordinal)]);
            case JsonValueKind.String:
                return value.GetString() is { Length: > 0 } text ? Text(text) : null;
            default:
                return value.GetRawText() is "0" or "false" ? null : JsonNode.Parse(value.GetRawText());
        }
    }

    private JsonObject? Fields(IEnumerable<(string Name, JsonElement Value)> fields)
    {
        JsonObject copy = [];
        foreach ((string name, JsonElement value) in fields.OrderBy(static field => field.Name, StringComparer.Ordinal))
        {
            if (!Dropped.Contains(name) && Copy(value) is { } shown)
            {
                copy[Text(name)] = Masked.Contains(name) ? "*" : shown;
            }
        }

        return copy.Count > 0 ? copy : null;
    }

    [GeneratedRegex(@"\d{4}-\d\d-\d\dT[\d:.]+Z|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")]
    private static partial Regex TimeOrUid();
}

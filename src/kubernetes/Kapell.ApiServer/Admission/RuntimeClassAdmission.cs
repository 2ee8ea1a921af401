using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Kinds.Views;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Copies a RuntimeClass's overhead and scheduling constraints into the pod.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/runtimeclass</remarks>
internal sealed class RuntimeClassAdmission(Func<ObjectKey, CancellationToken, ValueTask<KubeObject?>> find) : IAdmission
{
    public bool Handles(AdmissionRequest request) => AdmissionErrors.IsPod(request) && request.Operation == AdmissionOperation.Create;

    public async ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        if (await ClassAsync(request, cancellation) is not { } runtime)
        {
            return;
        }

        JsonObject spec = request.Object!.ObjectOrNew("spec");
        JsonElement overhead = runtime.Root.Get("overhead", "podFixed");
        if (overhead.ValueKind == JsonValueKind.Object)
        {
            JsonObject wanted = JsonBytes.ParseObject(KubeObject.From(overhead).Utf8);
            if (spec.Object("overhead") is { } given && !JsonNode.DeepEquals(given, wanted))
            {
                throw AdmissionErrors.Forbidden(request, $"pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead");
            }

            spec["overhead"] = wanted;
        }

        JsonElement scheduling = runtime.Root.Get("scheduling");
        MergeNodeSelector(request, spec, scheduling);
        if (scheduling.ValueKind == JsonValueKind.Object)
        {
            MergeTolerations(spec, scheduling);
        }
    }

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        PodSpecView spec = request.New!.As<PodView>().Spec;
        KubeObject? runtime = await ClassAsync(request, cancellation);
        bool expected = runtime?.Root.Get("overhead", "podFixed").ValueKind == JsonValueKind.Object;
        if (!expected && (spec.Overhead.Json.HasChildren || spec.Json.EmptyFields.Contains("overhead")))
        {
            throw AdmissionErrors.Forbidden(request, runtime is null
                ? "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead"
                : "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead");
        }
    }

    /// <summary>Adds the class's tolerations, and drops each toleration that another one covers.</summary>
    private static void MergeTolerations(JsonObject spec, JsonElement scheduling)
    {
        JsonArray merged = [];
        IEnumerable<JsonObject> added = scheduling.Items("tolerations").Select(static t => KubeObject.From(t).ToNode());
        foreach (JsonObject toleration in spec.Items("tolerations").Concat(added))
        {
            if (!merged.Any(kept => PodTolerationRestriction.Covers(kept, toleration)))
            {
                merged.RemoveAll(kept => PodTolerationRestriction.Covers(toleration, kept));
                merged.Add(toleration.DeepClone());
            }
        }

        if (merged.Count > 0)
        {
            spec["tolerations"] = merged;
        }
    }

    private static void MergeNodeSelector(AdmissionRequest request, JsonObject spec, JsonElement scheduling)
    {
        foreach ((string key, string value) in scheduling.TextMap("nodeSelector"))
        {
            JsonObject selector = spec.ObjectOrNew("nodeSelector");
            if (selector[key].AsText() is { } own && own != value)
            {
                throw AdmissionErrors.Forbidden(request,
                    $"conflict: runtimeClass.scheduling.nodeSelector[{key}] = {value}; pod.spec.nodeSelector[{key}] = {own}");
            }

            selector[key] = value;
        }
    }

    private async ValueTask<KubeObject?> ClassAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        string name = request.New!.As<PodView>().Spec.RuntimeClassName;
        if (name.Length == 0)
        {
            return null;
        }

        return await find(new ObjectKey("", name), cancellation)
            ?? throw AdmissionErrors.Forbidden(request, $"pod rejected: RuntimeClass \"{name}\" not found");
    }
}

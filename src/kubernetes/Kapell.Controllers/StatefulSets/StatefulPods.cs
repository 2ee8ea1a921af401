using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.StatefulSets;

/// <summary>Names, identity and claims of a StatefulSet's pods. Pure.</summary>
/// <remarks>Kubernetes: pkg/controller/statefulset/stateful_set_utils.go</remarks>
internal static class StatefulPods
{
    public const string RevisionLabel = "controller-revision-hash";
    public const string HashLabel = "controller.kubernetes.io/hash";
    private const string NameLabel = "statefulset.kubernetes.io/pod-name";
    private const string IndexLabel = "apps.kubernetes.io/pod-index";

    /// <summary>Returns a pod's ordinal, or -1 if its name is not of the form SET-NUMBER.</summary>
    public static int Ordinal(KubeObject set, string podName)
    {
        string prefix = set.Name + "-";
        return podName.StartsWith(prefix, StringComparison.Ordinal)
            && int.TryParse(podName.AsSpan(prefix.Length), NumberStyles.None, CultureInfo.InvariantCulture, out int n) ? n : -1;
    }

    public static int Start(KubeObject set) => (int)set.Spec.Get("ordinals").Long("start");

    public static string PodName(KubeObject set, int ordinal) => $"{set.Name}-{Text(ordinal)}";

    public static string RevisionOf(KubeObject pod) => pod.Labels.GetValueOrDefault(RevisionLabel, "");

    public static bool IsRunningAndReady(this KubeObject pod) => pod.Phase() == "Running" && pod.IsReady();

    public static bool IsHealthy(this KubeObject pod) => pod.IsRunningAndReady() && !pod.IsDeleting;

    /// <summary>Builds the pod of an ordinal from a revision's template. Claim templates replace volumes of the same name.</summary>
    public static JsonObject Make(KubeObject set, KubeObject revision, int ordinal)
    {
        JsonElement template = JsonDocument.Parse(JsonBytes.Of(RevisionHistory.Template(revision))).RootElement;
        JsonObject pod = PodControl.FromTemplate(template, set);
        JsonObject metadata = pod.Child("metadata");
        metadata["name"] = PodName(set, ordinal);
        metadata["namespace"] = set.Namespace;
        JsonObject labels = metadata.Child("labels");
        labels[NameLabel] = PodName(set, ordinal);
        labels[IndexLabel] = Text(ordinal);
        labels[RevisionLabel] = revision.Name;
        JsonObject spec = pod.Child("spec");
        spec["hostname"] = PodName(set, ordinal);
        spec.SetOrRemove("subdomain", set.Spec.Text("serviceName"));
        spec["volumes"] = Volumes(set, ordinal, spec["volumes"] as JsonArray);
        if (spec["volumes"]!.AsArray().Count == 0) // set above
        {
            spec.Remove("volumes");
        }

        return pod;
    }

    public static string ClaimName(KubeObject set, string template, int ordinal) => $"{template}-{set.Name}-{Text(ordinal)}";

    /// <summary>Builds the PersistentVolumeClaims for the pod of an ordinal.</summary>
    /// <remarks>Lazy, because each claim copies all labels of the selector.</remarks>
    public static IEnumerable<JsonObject> Claims(KubeObject set, int ordinal)
    {
        foreach (JsonElement template in set.Spec.Items("volumeClaimTemplates"))
        {
            JsonObject claim = template.Object();
            claim["apiVersion"] = "v1";
            claim["kind"] = "PersistentVolumeClaim";
            claim.Remove("status");
            JsonObject metadata = claim.Child("metadata");
            metadata["name"] = ClaimName(set, template.Get("metadata").Text("name"), ordinal);
            metadata["namespace"] = set.Namespace;
            metadata.Remove("creationTimestamp");
            JsonObject labels = metadata.Child("labels");
            foreach ((string key, string value) in set.Spec.Get("selector").TextMap("matchLabels"))
            {
                labels[key] = value;
            }

            yield return claim;
        }
    }

    /// <summary>True if the pod has its name label. An adopted or edited pod may lack it.</summary>
    public static bool HasIdentity(KubeObject pod) => pod.Labels.GetValueOrDefault(NameLabel) == pod.Name;

    /// <summary>True if the pod has a volume for each claim of its ordinal.</summary>
    public static bool HasStorage(KubeObject set, KubeObject pod, int ordinal)
    {
        Dictionary<string, string> claims = pod.Spec.Items("volumes").Where(v => v.Has("persistentVolumeClaim"))
            .ToDictionary(v => v.Text("name"), v => v.Get("persistentVolumeClaim").Text("claimName"), StringComparer.Ordinal);
        return set.Spec.Items("volumeClaimTemplates").Select(t => t.Get("metadata").Text("name"))
            .All(t => claims.GetValueOrDefault(t) == ClaimName(set, t, ordinal));
    }

    /// <summary>
    /// Returns the pod with its identity labels and claims. The API server refuses other volumes, which blocks the StatefulSet until the
    /// user deletes the pod.
    /// </summary>
    public static JsonObject Repaired(KubeObject set, KubeObject pod, int ordinal)
    {
        JsonObject json = pod.ToNode();
        JsonObject labels = json.Child("metadata").Child("labels");
        labels[NameLabel] = pod.Name;
        labels[IndexLabel] = Text(ordinal);
        if (!HasStorage(set, pod, ordinal))
        {
            JsonObject spec = json.Child("spec");
            spec["volumes"] = Volumes(set, ordinal, spec["volumes"] as JsonArray);
        }

        return json;
    }

    private static JsonArray Volumes(KubeObject set, int ordinal, JsonArray? own)
    {
        JsonArray volumes = [];
        HashSet<string> names = [];
        foreach (string template in set.Spec.Items("volumeClaimTemplates").Select(t => t.Get("metadata").Text("name")))
        {
            names.Add(template);
            volumes.Add((JsonNode)new JsonObject
            {
                ["name"] = template, ["persistentVolumeClaim"] = new JsonObject { ["claimName"] = ClaimName(set, template, ordinal) },
            });
        }

        foreach (JsonNode? volume in own ?? [])
        {
            if (volume is JsonObject v && !names.Contains(v["name"]?.ToString() ?? ""))
            {
                volumes.Add(v.DeepClone());
            }
        }

        return volumes;
    }

    private static string Text(int n) => n.ToString(CultureInfo.InvariantCulture);
}

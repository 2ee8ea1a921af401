using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.Kubelet.Model;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Settings;

namespace Kapell.Kubelet.Node;

/// <summary>The pod that a manifest file describes on this node, without its UID.</summary>
/// <remarks>Kubernetes: pkg/kubelet/config/common.go</remarks>
internal sealed class StaticPodManifest
{
    private static readonly SettingsShape Shape = SettingsShape.Of("{metadata: {name: scalar, '*': any}, spec: {'*': any}, '*': any}");

    // A mirror pod must not refer to other objects, so a static pod that does would run unseen.
    private static readonly string[] References =
    [
        "secret", "secretRef", "secretKeyRef", "configMap", "configMapRef", "configMapKeyRef", "persistentVolumeClaim", "ephemeral", "csi",
        "serviceAccountToken", "clusterTrustBundle", "podCertificate", "azureFile", "glusterfs", "imagePullSecrets", "resourceClaims",
    ];

    private readonly JsonObject _pod;

    private StaticPodManifest(JsonObject pod, string nodeName)
    {
        JsonObject metadata = pod.ObjectOrNew("metadata"), spec = pod.ObjectOrNew("spec");
        metadata["name"] = $"{metadata["name"]}-{nodeName}";
        metadata.DefaultText("namespace", "default");
        spec["nodeName"] = nodeName;

        // A static pod tolerates all NoExecute taints, because no controller would recreate it after an eviction.
        spec["tolerations"] = new JsonArray([.. spec.Items("tolerations").Select(static t => t.DeepClone()),
            new JsonObject { ["operator"] = "Exists", ["effect"] = "NoExecute" }]);
        pod.Remove("status");
        _pod = pod;
        Key = new ObjectKey(metadata.Text("namespace"), metadata.Text("name"));
        Digest = Convert.ToHexStringLower(SHA256.HashData(JsonBytes.Of(Sorted(pod)!)));
    }

    public ObjectKey Key { get; }

    /// <summary>A hash of the pod. Comments, layout, the order of fields and spelled-out defaults do not change it.</summary>
    public string Digest { get; }

    /// <summary>Decodes, defaults and validates a manifest as the API server does a pod.</summary>
    /// <param name="warn">Receives a message for each unknown or duplicate field; like upstream, the kubelet ignores them.</param>
    /// <exception cref="FormatException">The manifest is not a valid pod.</exception>
    public static StaticPodManifest Decode(SettingsDocument file, string nodeName, Action<string> warn)
    {
        JsonObject raw = file.OfKind("Pod", "v1").Read(Shape, warn), pod;
        ResourceDefinition kind = BuiltinResources.All.First(static d => d is { Group: "", Kind: "Pod" });
        try
        {
            // The digests that earlier releases saved include written zeros.
            ObjectDecoder.Decode(JsonBytes.Of(raw), BuiltinSchemas.Set.Get(kind.SchemaName), keepsZeros: true, out pod,
                out List<string> unknown);
            unknown.ForEach(field => warn($"{file.Source}: {field}"));
        }
        catch (StatusException e)
        {
            throw new FormatException($"{file.Source}: {e.Message}", e);
        }

        pod.ObjectOrNew("spec");
        kind.Default?.Invoke(pod);
        StaticPodManifest manifest = new(pod, nodeName);
        file.Demand(
        [
            .. ObjectMetaValidation.Validate(pod.ObjectOrNew("metadata"), true, NameChecks.Dns1123Subdomain, FieldPath.New("metadata")),
            .. kind.Validate?.Invoke(pod) ?? [], .. kind.ValidateCreate?.Invoke(pod) ?? [],
            .. ReferencesIn(pod["spec"], FieldPath.New("spec"))
                .Concat(pod["spec"].Text("serviceAccountName").Length > 0 ? [FieldPath.New("spec", "serviceAccountName")] : [])
                .Select(static at => FieldError.Forbidden(at, "static pods may not reference API objects")),
        ]);
        return manifest;
    }

    /// <summary>Takes a manifest as it is, for a pod that an earlier release started without validation.</summary>
    /// <exception cref="FormatException">The manifest's metadata or spec is not an object.</exception>
    public static StaticPodManifest Unchecked(SettingsDocument file, string nodeName) => new(file.Read(Shape, static _ => { }), nodeName);

    public Pod ToPod(string uid, DateTimeOffset seen)
    {
        JsonObject pod = _pod.DeepClone().AsObject(), metadata = pod.ObjectOrNew("metadata");
        metadata["uid"] = uid;
        JsonObject annotations = metadata.ObjectOrNew("annotations");
        annotations["kubernetes.io/config.source"] = Pod.StaticSource;
        annotations["kubernetes.io/config.hash"] = uid;
        annotations["kubernetes.io/config.seen"] = seen.UtcDateTime.ToString("O");
        return new Pod(KubeObject.From(pod));
    }

    private static IEnumerable<FieldPath> ReferencesIn(JsonNode? node, FieldPath at) => node switch
    {
        JsonArray list => list.SelectMany((item, i) => ReferencesIn(item, at.Index(i))),
        JsonObject fields => fields.SelectMany(f => References.Contains(f.Key) && f.Value is JsonObject or JsonArray { Count: > 0 }
            ? [at.Child(f.Key)] : ReferencesIn(f.Value, at.Child(f.Key))),
        _ => [],
    };

    private static JsonNode? Sorted(JsonNode? node) => node switch
    {
        JsonArray list => new JsonArray([.. list.Select(Sorted)]),
        JsonObject fields => new JsonObject(
            fields.OrderBy(static f => f.Key, StringComparer.Ordinal).Select(static f => KeyValuePair.Create(f.Key, Sorted(f.Value)))),
        _ => node?.DeepClone(),
    };
}

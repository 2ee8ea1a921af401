using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.Core.Volumes;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Confines a node's local-path provisioner to that node's own volumes. RBAC cannot express that, and upstream's nodes write no volumes.
/// </summary>
internal sealed class NodeVolumeRestriction(IObjectLookup objects, NodeGraph pods) : IAdmission
{
    public const string Name = "NodeVolumeRestriction";
    private const string Provisioner = "kapell.io/local-path", Volumes = "persistentvolumes", Claims = "persistentvolumeclaims";

    private static readonly string[] ProvisionedFields =
        ["capacity", "accessModes", "persistentVolumeReclaimPolicy", "storageClassName", "volumeMode", "local", "claimRef", "nodeAffinity"];

    public bool Handles(AdmissionRequest request) =>
        request.Definition is { Group: "", Plural: Volumes or Claims } && NodeOf(request) is not null;

    // The check runs in this phase to see the object as the node has sent it, without what webhooks add.
    public async ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        string node = NodeOf(request)!;
        string? refusal = request switch
        {
            { Definition.Plural: Claims } => await WhyNotResizeAsync(node, request, cancellation),
            { Operation: AdmissionOperation.Create } => await WhyNotCreateAsync(node, request.Object!, cancellation),
            _ => WhyNotChange(node, request),
        };
        if (refusal is not null)
        {
            throw AdmissionErrors.Forbidden(request, $"node {node} {refusal}");
        }
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    private static string? NodeOf(AdmissionRequest request) => NodeAuthorizer.NodeOf(request.User.Name, request.User.Groups);

    private static bool IsOwn(string node, JsonObject? volume)
    {
        JsonObject here = new() { ["key"] = "kubernetes.io/hostname", ["operator"] = "In", ["values"] = new JsonArray(node) };
        JsonArray terms = new(new JsonObject { ["matchExpressions"] = new JsonArray(here) });
        return volume.Object("metadata", "annotations").Text(VolumeAnnotations.ProvisionedBy) == Provisioner
            && terms.SameAs(volume.Object("spec", "nodeAffinity", "required").Array("nodeSelectorTerms"));
    }

    private static string? WhyNotChange(string node, AdmissionRequest request)
    {
        if (!IsOwn(node, WithoutHold(request.OldObject!)))
        {
            return "can only change its own local-path volumes";
        }

        if (request.Operation == AdmissionOperation.Delete)
        {
            return request.OldObject.Object("status").Text("phase") == "Released" ? null : "can only delete a released volume";
        }

        return WithoutCapacity(request.Object!).SameAs(WithoutCapacity(request.OldObject!)) ? null : "can only change a volume's capacity";
    }

    /// <summary>A volume that <c>kapell volumes</c> holds is still its node's, which deletes it after its claim.</summary>
    private static JsonObject WithoutHold(JsonObject volume)
    {
        JsonObject copy = volume.DeepClone().AsObject();
        foreach (JsonObject term in copy.Object("spec", "nodeAffinity", "required").Items("nodeSelectorTerms"))
        {
            term.Array("matchExpressions")?.RemoveAll(static demand => demand.Text("key") == "kapell.io/held-by");
        }

        return copy;
    }

    private static JsonObject WithoutCapacity(JsonObject volume)
    {
        JsonObject copy = volume.DeepClone().AsObject();
        copy.Object("metadata")?.Remove("resourceVersion");
        copy.Object("metadata")?.Remove("managedFields");
        copy.Object("spec")?.Remove("capacity");
        return copy;
    }

    private async ValueTask<string?> WhyNotCreateAsync(string node, JsonObject volume, CancellationToken cancellation)
    {
        JsonObject? metadata = volume.Object("metadata"), spec = volume.Object("spec"), reference = spec.Object("claimRef");
        string name = "pvc-" + reference.Text("uid");
        bool isFolder = metadata.Text("name") == name && spec.Object("local").Text("path").EndsWith("/" + name, StringComparison.Ordinal);
        bool hasMore = (spec ?? []).Any(static field => !ProvisionedFields.Contains(field.Key))
            || metadata.Object("annotations")?.Count > 1 || metadata.Has("ownerReferences") || metadata.Has("finalizers");
        ObjectKey key = new(reference.Text("namespace"), reference.Text("name"));
        if (!IsOwn(node, volume) || !isFolder || hasMore || key.Namespace.Length == 0 || key.Name.Length == 0)
        {
            return "can only create local-path volumes that are tied to itself";
        }

        KubeObject? claim = await objects.FindAsync("", Claims, key, cancellation);
        bool waitsForNode = claim is not null && claim.Uid == reference.Text("uid") && claim.Spec.Text("volumeName").Length == 0
            && claim.Annotations.GetValueOrDefault(VolumeAnnotations.Provisioner) == Provisioner
            && claim.Annotations.GetValueOrDefault(VolumeAnnotations.SelectedNode, node) == node;
        return waitsForNode ? null : "can only create the volume of a claim that waits for it";
    }

    private async ValueTask<string?> WhyNotResizeAsync(string node, AdmissionRequest request, CancellationToken cancellation)
    {
        if (pods.Refers(node, Claims, request.Namespace, request.Name))
        {
            return null;
        }

        string name = request.OldObject.Object("spec").Text("volumeName");
        KubeObject? volume = name.Length == 0 ? null : await objects.FindAsync("", Volumes, new ObjectKey("", name), cancellation);
        return IsOwn(node, volume?.ToNode()) ? null : "can only change the claims of its own pods and volumes";
    }
}

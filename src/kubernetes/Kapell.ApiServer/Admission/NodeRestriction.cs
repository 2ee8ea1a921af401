using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Core.Pods;
using Kapell.Kinds.Views;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Restricts a kubelet to writing its own Node, Lease and pods, and to requesting credentials for its own pods.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/noderestriction</remarks>
internal sealed class NodeRestriction(IObjectLookup objects, IAuthorizer access) : IAdmission
{
    private const string LeaseNamespace = "kube-node-lease";
    private static readonly string[] ClaimStatusFields = ["capacity", "conditions", "allocatedResources", "allocatedResourceStatuses"];

    public bool Handles(AdmissionRequest request) => NodeAuthorizer.NodeOf(request.User.Name, request.User.Groups) is not null;

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        string node = NodeAuthorizer.NodeOf(request.User.Name, request.User.Groups)!;
        if (node.Length == 0)
        {
            throw AdmissionErrors.Forbidden(request, $"could not determine node from user {GoQuote.Of(request.User.Name)}");
        }

        switch (request.Definition.Group + "/" + request.Definition.Plural)
        {
            case "/pods":
                await CheckPodAsync(node, request, cancellation);
                break;
            case "/nodes":
                NodeObjectRestriction.Check(node, request);
                break;
            case "/persistentvolumeclaims":
                CheckClaim(node, request);
                break;
            case "/serviceaccounts" when request is { Subresource: "token", Operation: AdmissionOperation.Create }:
                await CheckTokenAsync(node, request, cancellation);
                break;
            case "certificates.k8s.io/podcertificaterequests":
                await new PodCertificateRestriction(objects, access).CheckAsync(node, request, cancellation);
                break;
            case "coordination.k8s.io/leases":
                Demand(request, request.Namespace == LeaseNamespace,
                    $"can only access leases in the {GoQuote.Of(LeaseNamespace)} system namespace");
                Demand(request, AdmissionErrors.NameOf(request) == node,
                    "can only access node lease with the same name as the requesting node");
                break;
            case "storage.k8s.io/csinodes":
                Demand(request, AdmissionErrors.NameOf(request) == node,
                    "can only access CSINode with the same name as the requesting node");
                break;
            case "resource.k8s.io/resourceslices" when request.Operation is AdmissionOperation.Create or AdmissionOperation.Delete:
                Demand(request, (request.Object ?? request.OldObject).Object("spec").Text("nodeName") == node,
                    $"can only {(request.Operation == AdmissionOperation.Create ? "create" : "delete")} ResourceSlice with the same "
                        + $"NodeName as the requesting node");
                break;
        }
    }

    private static void Demand(AdmissionRequest request, bool holds, string otherwise)
    {
        if (!holds)
        {
            throw AdmissionErrors.Forbidden(request, otherwise);
        }
    }

    private async ValueTask CheckPodAsync(string node, AdmissionRequest request, CancellationToken cancellation)
    {
        string quoted = GoQuote.Of(node);
        switch (request.Subresource)
        {
            case "" when request.Operation == AdmissionOperation.Create:
                await CheckMirrorPodAsync(node, request, cancellation);
                break;
            case "" when request.Operation == AdmissionOperation.Delete:
                Demand(request, await IsOwnAsync(node, request, cancellation),
                    $"node {quoted} can only delete pods with spec.nodeName set to itself");
                break;
            case "":
                throw AdmissionErrors.Forbidden(
                    request, $"unexpected operation {GoQuote.Of(request.Operation.ToString().ToUpperInvariant())}, node {quoted} can only "
                        + $"create and delete mirror pods");
            case "status":
                PodView now = request.New!.As<PodView>(), before = request.Old!.As<PodView>();
                Demand(request, before.Spec.NodeName == node,
                    $"node {quoted} can only update pod status for pods with spec.nodeName set to itself");
                Demand(request, now.Metadata.Labels.Json.DeepEquals(before.Metadata.Labels),
                    $"node {quoted} cannot update labels through pod status");
                Demand(request, now.Status.ResourceClaimStatuses.Json.DeepEquals(before.Status.ResourceClaimStatuses),
                    $"node {quoted} cannot update resource claim statuses");
                Demand(request, now.Status.ExtendedResourceClaimStatus.Json.DeepEquals(before.Status.ExtendedResourceClaimStatus),
                    $"node {quoted} cannot update extended resource claim status");
                break;
            case "eviction":
                Demand(request, await IsOwnAsync(node, request, cancellation),
                    $"node {node} can only evict pods with spec.nodeName set to itself");
                break;
            default:
                throw AdmissionErrors.Forbidden(
                    request, $"unexpected pod subresource {GoQuote.Of(request.Subresource)}, only 'status' and 'eviction' are allowed");
        }
    }

    /// <summary>A node may create only mirror pods that are bound to it, owned by it, and reference no other API objects.</summary>
    private async ValueTask CheckMirrorPodAsync(string node, AdmissionRequest request, CancellationToken cancellation)
    {
        KubeObject pod = KubeObject.From(request.Object!);
        string quoted = GoQuote.Of(node);
        Demand(request, MirrorPods.Is(pod),
            $"pod does not have {GoQuote.Of(MirrorPods.Annotation)} annotation, node {quoted} can only create mirror pods");
        Demand(request, pod.Spec.Text("nodeName") == node, $"node {quoted} can only create pods with spec.nodeName set to itself");
        JsonElement[] owners = [.. pod.Metadata.Items("ownerReferences")];
        Demand(request, owners.Length < 2, $"node {quoted} can only create pods with a single owner reference set to itself");
        Demand(request, owners.Length == 1 && owners[0].Text("apiVersion") == "v1" && owners[0].Text("kind") == "Node"
            && owners[0].Text("name") == node,
            $"node {quoted} can only create pods with an owner reference set to itself");
        Demand(request, owners[0].Bool("controller"),
            $"node {quoted} can only create pods with a controller owner reference set to itself");
        Demand(request, !owners[0].Bool("blockOwnerDeletion"), $"node {quoted} must not set blockOwnerDeletion on an owner reference");
        KubeObject own = await objects.FindAsync("", "nodes", new ObjectKey("", node), cancellation)
            ?? throw new StatusException(Status.NotFound(new GroupResource("", "nodes"), node));
        Demand(request, owners[0].Text("uid") == own.Uid, $"node {node} UID mismatch: expected {owners[0].Text("uid")} got {own.Uid}");
        HashSet<PodReference> references = PodReferences.Of(pod);
        foreach ((string resource, string what) in ((string, string)[])
            [("serviceaccounts", "a service account"), ("secrets", "secrets"), ("configmaps", "configmaps"),
                ("persistentvolumeclaims", "persistentvolumeclaims"), ("resourceclaims", "resource claims")])
        {
            Demand(request, !references.Any(r => r.Resource == resource), $"node {quoted} can not create pods that reference {what}");
        }

        JsonElement[] sources = [.. pod.Spec.Items("volumes").SelectMany(static v => v.Get("projected").Items("sources"))];
        foreach ((string source, string what) in ((string, string)[])
            [("clusterTrustBundle", "clustertrustbundles"), ("podCertificate", "podcertificates")])
        {
            Demand(request, !sources.Any(s => s.Has(source)), $"node {quoted} can not create pods that reference {what}");
        }
    }

    private async ValueTask<bool> IsOwnAsync(string node, AdmissionRequest request, CancellationToken cancellation)
    {
        KubeObject pod = request is { Subresource: "", Old: { } old }
            ? new KubeObject(old.Bytes)
            : await objects.FindAsync("", "pods", new ObjectKey(request.Namespace, request.Name), cancellation)
                ?? throw new StatusException(Status.NotFound(request.Resource, request.Name));
        return RawJson.Text(pod.Utf8, "spec"u8, "nodeName"u8) == node;
    }

    private static void CheckClaim(string node, AdmissionRequest request)
    {
        Demand(request, request.Subresource == "status", "may only update PVC status");
        JsonObject now = Comparable(request.Object);
        Demand(request, now.SameAs(Comparable(request.OldObject)),
            $"node {GoQuote.Of(node)} is not allowed to update fields other than status.{string.Join(", status.", ClaimStatusFields)}");
    }

    /// <summary>Copies a PVC without the fields that a node may change.</summary>
    private static JsonObject Comparable(JsonObject? claim)
    {
        JsonObject copy = claim?.DeepClone().AsObject() ?? [];
        copy.Object("metadata")?.Remove("resourceVersion");
        copy.Object("metadata")?.Remove("managedFields");
        foreach (string field in ClaimStatusFields)
        {
            copy.ObjectOrNew("status").Remove(field);
        }

        return copy;
    }

    private async ValueTask CheckTokenAsync(string node, AdmissionRequest request, CancellationToken cancellation)
    {
        JsonObject? spec = request.Object.Object("spec");
        JsonObject? reference = spec.Object("boundObjectRef");
        Demand(request, reference.Text("apiVersion") == "v1" && reference.Text("kind") == "Pod" && reference.Text("name").Length > 0,
            "node requested token not bound to a pod");
        string uid = reference.Text("uid");
        Demand(request, uid.Length > 0, "node requested token with a pod binding without a uid");
        ObjectKey key = new(request.Namespace, reference.Text("name"));
        KubeObject pod = await objects.FindAsync("", "pods", key, cancellation)
            ?? throw new StatusException(Status.NotFound(new GroupResource("", "pods"), key.Name));
        Demand(request, uid == pod.Uid,
            $"the UID in the bound object reference ({uid}) does not match the UID in record. The object might have been deleted and then "
                + $"recreated");
        Demand(request, pod.Spec.Text("nodeName") == node, "node requested token bound to a pod scheduled on a different node");
        string[] audiences = [.. (spec.Array("audiences") ?? []).Select(a => a.AsText() ?? "")];
        Demand(request, audiences.Length < 2, "node may only request 0 or 1 audiences");
        string audience = audiences.FirstOrDefault("");
        Demand(request, await WantsAudienceAsync(pod, audience, cancellation),
            $"audience {GoQuote.Of(audience)} not found in pod spec volume, "
            + $"{request.User.Name} is not authorized to request tokens for this audience");
    }

    /// <summary>True if a projected volume of the pod, or the CSI driver of a volume, requests a token for this audience.</summary>
    private async ValueTask<bool> WantsAudienceAsync(KubeObject pod, string audience, CancellationToken cancellation)
    {
        foreach (JsonElement volume in pod.Spec.Items("volumes"))
        {
            if (volume.Get("projected").Items("sources")
                .Any(s => s.Has("serviceAccountToken") && s.Get("serviceAccountToken").Text("audience") == audience))
            {
                return true;
            }

            string driver = volume.Get("csi").Text("driver");
            if (driver.Length > 0 && await objects.FindAsync("storage.k8s.io", "csidrivers", new ObjectKey("", driver),
                cancellation) is { } found
                && found.Spec.Items("tokenRequests").Any(t => t.Text("audience") == audience))
            {
                return true;
            }
        }

        return false;
    }
}

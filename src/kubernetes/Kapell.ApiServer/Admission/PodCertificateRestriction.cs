using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Limits a kubelet to PodCertificateRequests that describe one of its pods truthfully. Signers trust the names and UIDs in the request.
/// </summary>
/// <remarks>Kubernetes: plugin/pkg/admission/noderestriction admitPodCertificateRequest</remarks>
internal sealed class PodCertificateRestriction(IObjectLookup objects, IAuthorizer access)
{
    /// <summary>The verb that lets a node request certificates from a signer that the pod does not mount.</summary>
    private const string AnySignerVerb = "request-serviceaccounts-podcertificate-signer";

    public async ValueTask CheckAsync(string node, AdmissionRequest request, CancellationToken cancellation)
    {
        if (request.Operation != AdmissionOperation.Create || request.Subresource.Length > 0)
        {
            throw AdmissionErrors.Forbidden(request, $"node {GoQuote.Of(node)} can only create PodCertificateRequests");
        }

        JsonObject? spec = request.Object.Object("spec");
        if (spec.Text("nodeName") != node)
        {
            throw AdmissionErrors.Forbidden(request,
                $"spec.nodeName is {GoQuote.Of(spec.Text("nodeName"))}, which is not the requesting node {GoQuote.Of(node)}");
        }

        await NamedAsync("nodes", "", spec, "node", cancellation);
        KubeObject pod = await NamedAsync("pods", request.Namespace, spec, "pod", cancellation);
        string account = spec.Text("serviceAccountName"), signer = spec.Text("signerName");
        string? fault = pod.Spec.Text("nodeName") != node ? $"is not running on node {GoQuote.Of(node)}"
            : MirrorPods.Is(pod) ? "is a mirror pod"
            : pod.Spec.Text("serviceAccountName") != account ? $"does not run as the service account {GoQuote.Of(account)}"
            : !Mounts(pod, signer) && !await MayUseAsync(request, signer, account, cancellation)
            ? $"does not mount a podCertificate projected volume for signer {GoQuote.Of(signer)}" : null;
        if (fault is not null)
        {
            throw AdmissionErrors.Forbidden(request, $"pod {GoQuote.Of(pod.Key.ToString())} {fault}");
        }

        await NamedAsync("serviceaccounts", request.Namespace, spec, "serviceAccount", cancellation);
    }

    private static bool Mounts(KubeObject pod, string signer) => pod.Spec.Items("volumes")
        .SelectMany(static v => v.Get("projected").Items("sources")).Any(s => s.Get("podCertificate").Text("signerName") == signer);

    /// <summary>
    /// Returns the object that a pair of spec fields, such as podName and podUID, refers to; throws if it is missing or has another UID.
    /// </summary>
    private async ValueTask<KubeObject> NamedAsync(string resource, string space, JsonObject? spec, string prefix,
        CancellationToken cancellation)
    {
        string name = spec.Text(prefix + "Name"), uid = spec.Text(prefix + "UID");
        KubeObject found = await objects.FindAsync("", resource, new ObjectKey(space, name), cancellation)
            ?? throw new StatusException(Status.NotFound(new GroupResource("", resource), name));

        // Not Forbidden: the cache may lag behind a recreated object, so a retry can succeed.
        return found.Uid == uid ? found : throw new StatusException(
            Status.InternalError($"spec.{prefix}UID is {GoQuote.Of(uid)}, which is not the UID of {resource} {GoQuote.Of(name)}"));
    }

    private async ValueTask<bool> MayUseAsync(AdmissionRequest request, string signer, string account, CancellationToken cancellation)
    {
        // In RBAC rules a slash separates the subresource, so the signer's name is written with a colon.
        AuthorizationAttributes wanted = new()
        {
            User = request.User, Verb = AnySignerVerb, Group = request.Definition.Group, Version = request.Definition.Version,
            Resource = signer.Replace('/', ':'), Namespace = request.Namespace, Name = account,
        };
        return (await access.AuthorizeAsync(wanted, cancellation)).Allowed;
    }
}

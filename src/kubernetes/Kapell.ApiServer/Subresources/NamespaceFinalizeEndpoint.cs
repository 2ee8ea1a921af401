using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Verbs;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>
/// Serves namespaces/finalize, the only way to change spec.finalizers. Removing the last finalizer completes the deletion of a terminating
/// namespace.
/// </summary>
internal sealed class NamespaceFinalizeEndpoint(IObjectStore store, ResourceDefinition namespaces, AdmissionChain admission)
    : ISubresourceEndpoint
{
    public GroupResource Resource => namespaces.GroupResource;

    public string Subresource => "finalize";

    public EndpointDiscovery Discovery => new(
        namespaces.GroupVersionResource, "namespaces/finalize", "", false, namespaces.GroupVersionKind, ["update"]);

    public bool LongRunning(RequestInfo info) => false;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        JsonObject wanted = await EndpointJson.ReadAsync(context, "v1", "Namespace", cancellation);
        if (wanted.Object("metadata").Text("name") is { Length: > 0 } name && name != info.Name)
        {
            throw new StatusException(
                Status.BadRequest($"the name of the object ({name}) does not match the name on the URL ({info.Name})"));
        }

        bool dryRun = QueryOptions.DryRun(context.Request.Query["dryRun"], "UpdateOptions");
        ObjectKey key = new("", info.Name);
        JsonObject written;
        while (true)
        {
            KubeObject current = await store.GetAsync(namespaces, key, cancellation)
                ?? throw new StatusException(Status.NotFound(Resource, info.Name));
            AdmissionRequest request = new()
            {
                Operation = AdmissionOperation.Update, Definition = namespaces, Subresource = Subresource, Namespace = info.Name,
                Name = info.Name,
                Object = WithFinalizers(current.ToNode(), wanted), OldObject = current.ToNode(), User = user, DryRun = dryRun,
                AuditAnnotations = context.AuditAnnotations(),
            };
            await admission.MutateAsync(request, cancellation);
            if (namespaces.Subresources.First(s => s.Name == Subresource).ValidateUpdate!(request.Object, request.OldObject)
                is { Count: > 0 } errors)
            {
                throw new StatusException(Status.Invalid(namespaces.GroupVersionKind.GroupKind, info.Name, errors));
            }

            await admission.ValidateAsync(request, cancellation);
            try
            {
                // request.Object is never null in an update.
                written = await WriteAsync(current, request.Object!, PreconditionsOf(wanted, current), dryRun, cancellation);
                context.AddWarnings(request.Warnings);
                break;
            }
            catch (StatusException e) when (e.IsConflict && wanted.Object("metadata").Text("resourceVersion").Length == 0
                && wanted.Object("metadata").Text("uid") is var uid && (uid.Length == 0 || uid == current.Uid))
            {
                // A concurrent write caused a conflict: run admission again on the new state.
            }
        }

        await EndpointJson.WriteAsync(context, StatusCodes.Status200OK, written, cancellation);
    }

    /// <summary>The write that takes the last finalizer also deletes, because no controller returns to a namespace without one.</summary>
    private async Task<JsonObject> WriteAsync(
        KubeObject current, JsonObject admitted, Preconditions same, bool dryRun, CancellationToken cancellation)
    {
        bool isFinished = current.IsDeleting && !admitted.Object("spec").Texts("finalizers").Any()
            && !current.Metadata.Items("finalizers").Any() && same.ResourceVersion == current.ResourceVersion;
        if (isFinished && !dryRun)
        {
            return WithFinalizers((await store.DeleteAsync(namespaces, current.Key, same, cancellation)).ToNode(), admitted);
        }

        KubeObject updated =
            await store.UpdateAsync(namespaces, current.Key, same, o => dryRun ? null : WithFinalizers(o, admitted), cancellation);
        return updated.ToNode();
    }

    private static JsonObject WithFinalizers(JsonObject current, JsonObject from)
    {
        JsonObject spec = current.ObjectOrNew("spec");
        if (from.Object("spec")?["finalizers"] is JsonArray { Count: > 0 } finalizers)
        {
            spec["finalizers"] = finalizers.DeepClone();
        }
        else
        {
            spec.Remove("finalizers");
        }

        return current;
    }

    private static Preconditions PreconditionsOf(JsonObject wanted, KubeObject current) => new(
        wanted.Object("metadata").Text("uid") is { Length: > 0 } uid ? uid : null,
        wanted.Object("metadata").Text("resourceVersion") is { Length: > 0 } version ? version : current.ResourceVersion);
}

using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Verbs;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>Serves pods/binding and the legacy resource bindings: assigns an unscheduled pod to a node.</summary>
/// <remarks>Kubernetes: pkg/registry/core/pod/storage BindingREST</remarks>
internal sealed class BindingEndpoint(IObjectStore store, ResourceDefinition pods, bool isSubresource, AdmissionChain admission,
    TimeProvider time) : ISubresourceEndpoint
{
    /// <summary>The legacy resource bindings. It is not stored, but rules of webhooks and policies can name it.</summary>
    private static readonly ResourceDefinition Bindings = new()
    {
        Group = "", Version = "v1", Kind = "Binding", Plural = "bindings", Singular = "binding", Namespaced = true,
        SchemaName = "io.k8s.api.core.v1.Binding", StorageKey = "",
    };

    public GroupResource Resource => isSubresource ? pods.GroupResource : new GroupResource("", "bindings");

    public string Subresource => isSubresource ? "binding" : "";

    public EndpointDiscovery Discovery => new(
        new GroupVersionResource("", "v1", isSubresource ? "pods" : "bindings"), isSubresource ? "pods/binding" : "bindings",
        isSubresource ? "" : "binding", true, new GroupVersionKind("", "v1", "Binding"), ["create"]);

    public bool LongRunning(RequestInfo info) => false;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        JsonObject binding = await EndpointJson.ReadAsync(context, "v1", "Binding", cancellation);
        JsonObject metadata = binding.ObjectOrNew("metadata");
        string name = isSubresource ? info.Name : metadata.Text("name");
        if (isSubresource && metadata.Text("name") is { Length: > 0 } own && own != name)
        {
            throw new StatusException(Status.BadRequest("name in URL does not match name in Binding object"));
        }

        metadata["namespace"] = ObjectMeta.NamespaceOf(metadata.Text("namespace"), info.Namespace);
        string uid = metadata.Text("uid");
        string version = metadata.Text("resourceVersion");
        Preconditions? preconditions = uid.Length + version.Length == 0
            ? null
            : new Preconditions(uid.Length > 0 ? uid : null, version.Length > 0 ? version : null);
        bool dryRun = QueryOptions.DryRun(context.Request.Query["dryRun"], "CreateOptions");
        AdmissionRequest request = new()
        {
            Operation = AdmissionOperation.Create, Definition = isSubresource ? pods : Bindings, Subresource = Subresource,
            Namespace = info.Namespace, Name = name, Object = binding,
            User = user, DryRun = dryRun, AuditAnnotations = context.AuditAnnotations(),
        };
        await admission.MutateAsync(request, cancellation);
        Validate(name, request.Object.ObjectOrNew("target"));
        await admission.ValidateAsync(request, cancellation);
        context.AddWarnings(request.Warnings);
        await store.EditAsync(pods, new ObjectKey(info.Namespace, name), preconditions, pod =>
        {
            Assign(pod.As<PodView>(), name, request.Object.ObjectOrNew("target").Text("name"), request.Object.ObjectOrNew("metadata"));
            return !dryRun;
        }, cancellation);
        await EndpointJson.WriteSuccessAsync(context, cancellation);
    }

    private void Assign(PodView pod, string name, string node, JsonObject bindingMetadata)
    {
        GroupResource resource = new("", "pods/binding");
        if (!pod.Metadata.DeletionTimestamp.IsEmpty)
        {
            throw new StatusException(Status.Conflict(resource, name, $"pod {name} is being deleted, cannot be assigned to a host"));
        }

        if (pod.Spec.NodeName.Text is { Length: > 0 } before)
        {
            throw new StatusException(Status.Conflict(resource, name, $"pod {name} is already assigned to node \"{before}\""));
        }

        if (!pod.Spec.SchedulingGates.IsEmpty)
        {
            throw new StatusException(Status.Conflict(resource, name, $"pod {name} has non-empty .spec.schedulingGates"));
        }

        pod.Spec.NodeName.Set(node);
        foreach ((string key, string value) in bindingMetadata.TextMap("annotations"))
        {
            pod.Metadata.Annotations.Set(key, value);
        }

        foreach ((string key, string value) in bindingMetadata.TextMap("labels"))
        {
            pod.Metadata.Labels.Set(key, value);
        }

        pod.Status.NominatedNodeName.Json.Remove();
        MarkScheduled(pod.Status.Conditions);
    }

    private void MarkScheduled(ListView<PodConditionView> conditions)
    {
        PodConditionView there = conditions.Find(static c => c.Type == "PodScheduled"), scheduled = there.Exists ? there : conditions.Add();
        string since = there.Status == "True" ? there.LastTransitionTime : KubeTime.Format(time.GetUtcNow());
        scheduled.Json.SetJson("""{"type":"PodScheduled","status":"True","lastProbeTime":null}"""u8);
        scheduled.LastTransitionTime.Set(since);
    }

    private static void Validate(string name, JsonObject target)
    {
        List<FieldError> errors = [];
        if (target.Text("kind") is { Length: > 0 } kind && kind != "Node")
        {
            errors.Add(FieldError.NotSupported(FieldPath.New("target", "kind"), kind, ["Node", "<empty>"]));
        }

        if (target.Text("name").Length == 0)
        {
            errors.Add(FieldError.Required(FieldPath.New("target", "name"), ""));
        }

        if (errors.Count > 0)
        {
            throw new StatusException(Status.Invalid(new GroupKind("", "Binding"), name, errors));
        }
    }
}

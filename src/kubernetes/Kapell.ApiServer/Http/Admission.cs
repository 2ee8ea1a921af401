using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Http;

/// <summary>The operation of an admission request. admission.k8s.io writes these names in upper case.</summary>
public enum AdmissionOperation
{
    /// <summary>An object is being created.</summary>
    Create,

    /// <summary>An object is being updated or patched.</summary>
    Update,

    /// <summary>An object is being deleted.</summary>
    Delete,

    /// <summary>A connection is being opened: exec, attach, portforward or proxy.</summary>
    Connect,
}

/// <summary>A request as admission plugins see it. <see cref="Object"/> may be changed only in the mutating phase.</summary>
public sealed class AdmissionRequest
{
    private readonly Lock _lock = new(); // several webhooks may ask for the trees at once
    private readonly JsonObject? _oldTree;
    private JsonObject? _newTree;
    private IndexedObject? _new;

    /// <summary>The operation to be admitted.</summary>
    public required AdmissionOperation Operation { get; init; }

    /// <summary>The resource, in the version of the request's objects.</summary>
    public required ResourceDefinition Definition { get; init; }

    /// <summary>The requested subresource; empty for the resource itself.</summary>
    public string Subresource { get; init; } = "";

    /// <summary>The object's namespace; empty for cluster-scoped resources.</summary>
    public required string Namespace { get; init; }

    /// <summary>The object's name. It can be empty on create, when generateName is used.</summary>
    public required string Name { get; init; }

    /// <summary>The new object; null on delete.</summary>
    public JsonObject? Object
    {
        get
        {
            lock (_lock)
            {
                return _new?.EditTree() ?? _newTree;
            }
        }

        set => (_new, _newTree) = (null, value);
    }

    /// <summary>The stored object, which must not be modified; null on create.</summary>
    public JsonObject? OldObject
    {
        get
        {
            lock (_lock)
            {
                return _oldTree ?? Old?.Tree;
            }
        }

        init => _oldTree = value;
    }

    /// <summary>The new object for views, which cost no tree. Reading <see cref="Object"/> ends them.</summary>
    internal IndexedObject? New
    {
        get => _new ??= _newTree is null ? null : new IndexedObject(_newTree, Definition.Schema);
        init => _new = value;
    }

    /// <summary>The stored object for views.</summary>
    internal IndexedObject? Old { get => field ??= _oldTree is null ? null : new IndexedObject(_oldTree, Definition.Schema); init; }

    /// <summary>The user who makes the request, after impersonation.</summary>
    public required UserInfo User { get; init; }

    /// <summary>True if the request will not be persisted, so plugins must have no side effects.</summary>
    public bool DryRun { get; init; }

    /// <summary>True if an update was requested with the verb patch.</summary>
    internal bool IsPatch { get; init; }

    /// <summary>True for a POST to a collection, and for each object of a deletecollection.</summary>
    internal bool UrlLacksName { get; init; }

    /// <summary>The fields that the client set in its CreateOptions, UpdateOptions or DeleteOptions, except for dryRun.</summary>
    internal JsonObject? Options { get; set; }

    internal bool IsOfNamespace => Definition is { Group: "", Plural: "namespaces" };

    /// <summary>The name that webhooks and policies see: a generated one once it exists, and none in a deletecollection.</summary>
    internal string ReviewedName => Operation switch
    {
        AdmissionOperation.Create when Name.Length == 0 => Object.Object("metadata").Text("name"),
        AdmissionOperation.Delete when UrlLacksName => "",
        _ => Name,
    };

    /// <summary>The namespace that webhooks and policies see, which for a Namespace is its own name.</summary>
    internal string ReviewedNamespace => IsOfNamespace ? Name : Namespace;

    /// <summary>Warnings for the client, sent as <c>Warning: 299</c> headers.</summary>
    public List<string> Warnings { get; init; } = [];

    /// <summary>Annotations for the audit event. They are recorded even if the request is refused.</summary>
    public ConcurrentDictionary<string, string> AuditAnnotations { get => field ??= new(StringComparer.Ordinal); init; }

    /// <summary>
    /// Rollback actions, such as releasing an IP or a port. They run newest first if the request fails after the plugin admitted it, and
    /// not after a successful dry run.
    /// </summary>
    public List<Func<CancellationToken, Task>> OnFailure { get; init; } = [];

    /// <summary>The resource that the client requested, if this is a copy converted to another version; otherwise null.</summary>
    public ResourceDefinition? AskedAs { get; private init; }

    /// <summary>The API group and plural name of the resource.</summary>
    public GroupResource Resource => Definition.GroupResource;

    /// <summary>
    /// The kind of the objects. Subresources and connections can have one of their own: Scale, Binding, Eviction, PodExecOptions.
    /// </summary>
    public GroupVersionKind ObjectKind =>
        (Subresource.Length > 0 || Operation == AdmissionOperation.Connect) && (Object ?? OldObject).Text("kind") is { Length: > 0 } kind
        ? GroupVersionKind.Of((Object ?? OldObject).Text("apiVersion"), kind) : Definition.GroupVersionKind;

    /// <summary>
    /// Copies the request with its objects in another version. Both share warnings, audit annotations and rollback actions.
    /// </summary>
    public AdmissionRequest In(ResourceDefinition other, JsonObject? now, JsonObject? old) => new()
    {
        Operation = Operation, Definition = other, Subresource = Subresource, Namespace = Namespace, Name = Name, Object = now,
        OldObject = old, User = User, DryRun = DryRun, UrlLacksName = UrlLacksName, Options = Options,
        Warnings = Warnings, AuditAnnotations = AuditAnnotations, OnFailure = OnFailure, AskedAs = Definition,
    };
}

/// <summary>
/// An admission plugin, which refuses a request by throwing <see cref="StatusException"/>. All mutating phases run first, in order, then
/// the resource's validation, then all validating phases. After an update conflict the plugin is called again with the new stored object.
/// </summary>
public interface IAdmission
{
    /// <summary>True if the plugin applies to the request; otherwise neither phase is called. Must be cheap.</summary>
    bool Handles(AdmissionRequest request);

    /// <summary>The mutating phase: may change <see cref="AdmissionRequest.Object"/> or refuse the request.</summary>
    ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancel);

    /// <summary>The validating phase: may refuse the request, but must not change the object.</summary>
    ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancel);
}

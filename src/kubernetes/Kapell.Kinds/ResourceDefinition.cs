using System.Runtime.InteropServices;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry.CustomResources;
using Kapell.Kinds;
using Kapell.Machinery;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Registry;

/// <summary>The format that metadata.name must have for a resource.</summary>
public enum NameRule
{
    /// <summary>RFC 1123 subdomain, at most 253 characters: most resources.</summary>
    Dns1123Subdomain,

    /// <summary>RFC 1123 label, at most 63 characters: namespaces and services.</summary>
    Dns1123Label,

    /// <summary>RFC 1035 label: like <see cref="Dns1123Label"/>, but it begins with a letter.</summary>
    Dns1035Label,

    /// <summary>Any valid URL path segment: RBAC objects.</summary>
    PathSegment,
}

/// <summary>
/// One column of a server-side Table (metav1.TableColumnDefinition). Columns of priority 0 are always shown, others only with <c>-o
/// wide</c>.
/// </summary>
public sealed record PrinterColumn(string Name, string Type, string Description, int Priority = 0, string Format = "");

/// <summary>The details of a request that a resource's prepare functions can use.</summary>
/// <param name="Namespace">Empty for cluster-scoped resources.</param>
/// <param name="UserName">The name of the authenticated user.</param>
/// <param name="Now">The server's time, one reading for the whole request.</param>
public sealed record RequestFacts(string Namespace, string UserName, DateTimeOffset Now)
{
    /// <summary>The authenticated user, with groups and extra attributes.</summary>
    public UserInfo User { get; init; } = new() { Name = UserName };

    /// <summary>Generates a UUID. The default derives it from <see cref="Now"/>.</summary>
    public Func<string> NewUid { get; init; } = () => new Guid(0, 0, 0, BitConverter.GetBytes(Now.UtcTicks)).ToString();
}

/// <summary>
/// Describes one resource to the generic registry, as data and pure functions over JSON objects. To add a resource, add a definition to
/// <c>BuiltinResources</c>.
/// </summary>
/// <remarks>
/// Order on create: strict decoding by <see cref="SchemaName"/>, <see cref="Default"/>, metadata filling, <see cref="PrepareForCreate"/>,
/// admission, <see cref="Validate"/> (with the generic metadata validation), storage. An update does the same with <see
/// cref="PrepareForUpdate"/> and <see cref="ValidateUpdate"/>. The functions receive objects whose field types already match the schema;
/// they may modify the object but must not keep a reference to it.
/// </remarks>
public sealed record ResourceDefinition
{
    /// <summary>The API group; empty for the core group.</summary>
    public required string Group { get; init; }

    /// <summary>The API version without the group, such as <c>v1</c>.</summary>
    public required string Version { get; init; }

    /// <summary>The kind of the objects, such as <c>Pod</c>.</summary>
    public required string Kind { get; init; }

    /// <summary>The resource's name in URLs and RBAC rules, such as <c>pods</c>.</summary>
    public required string Plural { get; init; }

    /// <summary>The singular name in discovery, such as <c>pod</c>.</summary>
    public required string Singular { get; init; }

    /// <summary>The abbreviations that kubectl accepts, such as <c>po</c>.</summary>
    public IReadOnlyList<string> ShortNames { get; init; } = [];

    /// <summary>The categories in discovery, such as <c>all</c> for <c>kubectl get all</c>.</summary>
    public IReadOnlyList<string> Categories { get; init; } = [];

    /// <summary>True if the objects are namespaced, false if they are cluster-scoped.</summary>
    public required bool Namespaced { get; init; }

    /// <summary>The API verbs that the resource supports.</summary>
    public IReadOnlyList<string> Verbs { get; init; } =
        ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"];

    /// <summary>Name of the type in the embedded schema: <c>io.k8s.api.core.v1.Pod</c>.</summary>
    public required string SchemaName { get; init; }

    /// <summary>The type of a custom resource, used instead of the embedded schema; null for built-in resources.</summary>
    public CustomType? Custom { get; init; }

    /// <summary>The schema by which the objects are indexed.</summary>
    internal ValueSchema Schema => (Custom?.Typed ?? BuiltinSchemas.Set.Find(SchemaName) ?? IndexedObjects.AnyKind).OpenValue;

    /// <summary>
    /// The key prefix below <c>/registry/</c>, the same as upstream's: <c>pods</c>, <c>services/specs</c>, <c>minions</c>.
    /// </summary>
    public required string StorageKey { get; init; }

    /// <summary>Additional API groups that serve the same stored objects, for rules with <c>matchPolicy: Equivalent</c>.</summary>
    public IReadOnlyList<string> EquivalentGroups { get; init; } = [];

    /// <summary>The format that metadata.name must have.</summary>
    public NameRule NameRule { get; init; } = NameRule.Dns1123Subdomain;

    /// <summary>How long an object is kept after its last write (one hour for events); null if it never expires.</summary>
    public TimeSpan? TimeToLive { get; init; }

    /// <summary>Fills absent fields with upstream's defaults. Idempotent; also run on objects read for a patch.</summary>
    public Action<JsonObject>? Default
    {
        get => SetDefaults is { } set ? tree => IndexedObject.Edit(tree, Schema, set) : null;
        init => SetDefaults = value is null ? null : obj => value(obj.EditTree());
    }

    /// <summary><see cref="Default"/> for a kind that has a view.</summary>
    internal Action<IndexedObject>? SetDefaults { get; init; }

    /// <summary>Prepares a new object: clears the status and sets <c>metadata.generation</c> to 1 where the kind has one.</summary>
    public Action<JsonObject, RequestFacts>? PrepareForCreate
    {
        get => BeforeCreate is { } prepare ? (tree, facts) => IndexedObject.Edit(tree, Schema, obj => prepare(obj, facts)) : null;
        init => BeforeCreate = value is null ? null : (obj, facts) => value(obj.EditTree(), facts);
    }

    /// <summary><see cref="PrepareForCreate"/> for a kind that has a view.</summary>
    internal Action<IndexedObject, RequestFacts>? BeforeCreate { get; init; }

    /// <summary>True if <see cref="PrepareForCreate"/> copies the object's name into other fields.</summary>
    public bool RepeatsName { get; init; }

    /// <summary>Prepares an update, given (new, old): restores the status and raises the generation if the spec changed.</summary>
    public Action<JsonObject, JsonObject, RequestFacts>? PrepareForUpdate
    {
        get => IndexedObjects.ForTrees(BeforeUpdate, Schema);
        init => BeforeUpdate = value is null ? null : (updated, old, facts) => value(updated.EditTree(), old.Tree, facts);
    }

    /// <summary><see cref="PrepareForUpdate"/> for a kind that has a view.</summary>
    internal Action<IndexedObject, IndexedObject, RequestFacts>? BeforeUpdate { get; init; }

    /// <summary>Validates an object on create and on update.</summary>
    public Func<JsonObject, List<FieldError>>? Validate
    {
        get => IndexedObjects.ForTree(Check, Schema);
        init => Check = value is null ? null : obj => value(obj.Tree);
    }

    /// <summary><see cref="Validate"/> for a kind that has a view.</summary>
    internal Func<IndexedObject, List<FieldError>>? Check { get; init; }

    /// <summary>Additional validation on create; runs after <see cref="Validate"/>.</summary>
    public Func<JsonObject, List<FieldError>>? ValidateCreate
    {
        get => IndexedObjects.ForTree(CheckCreate, Schema);
        init => CheckCreate = value is null ? null : obj => value(obj.Tree);
    }

    /// <summary><see cref="ValidateCreate"/> for a kind that has a view.</summary>
    internal Func<IndexedObject, List<FieldError>>? CheckCreate { get; init; }

    /// <summary>Checks immutability and transition rules, given (new, old); runs after <see cref="Validate"/>.</summary>
    public Func<JsonObject, JsonObject, List<FieldError>>? ValidateUpdate
    {
        get => IndexedObjects.ForTrees(CheckUpdate, Schema);
        init => CheckUpdate = value is null ? null : (updated, old) => value(updated.Tree, old.Tree);
    }

    /// <summary><see cref="ValidateUpdate"/> for a kind that has a view.</summary>
    internal Func<IndexedObject, IndexedObject, List<FieldError>>? CheckUpdate { get; init; }

    /// <summary>
    /// The rules of <see cref="Validate"/> and <see cref="ValidateUpdate"/> that read metadata, given (new, old). If set, an update with
    /// the stored spec gets only these and the stored status; <see cref="PrepareForUpdate"/> must have no more to do for such an update.
    /// </summary>
    internal Func<IndexedObject, IndexedObject, List<FieldError>>? ValidateMetadataUpdate { get; init; }

    /// <summary>Returns warnings about a valid object, which are sent as <c>Warning: 299</c> headers.</summary>
    public Func<JsonObject, List<string>>? Warnings
    {
        get => IndexedObjects.ForTree(Warn, Schema);
        init => Warn = value is null ? null : obj => value(obj.Tree);
    }

    /// <summary><see cref="Warnings"/> for a kind that has a view.</summary>
    internal Func<IndexedObject, List<string>>? Warn { get; init; }

    /// <summary>The warning for every request to a deprecated version; null for other versions.</summary>
    internal string? Deprecation { get; init; }

    /// <summary>True if a PUT creates a missing object, as for services, leases, endpoints, events and RBAC.</summary>
    /// <remarks>Kubernetes: k8s.io/apiserver/pkg/registry/rest AllowCreateOnUpdate</remarks>
    public bool CreateOnUpdate { get; init; }

    /// <summary>True if an update without resourceVersion is accepted.</summary>
    /// <remarks>Kubernetes: k8s.io/apiserver/pkg/registry/rest AllowUnconditionalUpdate</remarks>
    public bool UnconditionalUpdate { get; init; } = true;

    /// <summary>
    /// Returns the deletion grace period in seconds, given the object and the requested period or null. Null if the kind has no graceful
    /// deletion.
    /// </summary>
    /// <remarks>Kubernetes: k8s.io/apiserver/pkg/registry/rest CheckGracefulDelete</remarks>
    public Func<JsonObject, long?, long>? GracePeriodSeconds
    {
        get => GraceOf is { } grace ? (tree, asked) => IndexedObjects.ForTree(obj => grace(obj, asked), Schema)!(tree) : null;
        init => GraceOf = value is null ? null : (obj, asked) => value(obj.Tree, asked);
    }

    /// <summary><see cref="GracePeriodSeconds"/> for a kind that has a view.</summary>
    internal Func<IndexedObject, long?, long>? GraceOf { get; init; }

    /// <summary>Changes the object when it is marked for deletion (a namespace's phase).</summary>
    public Action<JsonObject>? PrepareForDelete { get; init; }

    /// <summary>
    /// Returns true while something besides <c>metadata.finalizers</c> blocks the removal, such as a namespace's <c>spec.finalizers</c>.
    /// </summary>
    public Func<JsonObject, bool>? HoldsDeletion { get; init; }

    /// <summary>True if an immediate delete returns the object instead of a Status.</summary>
    /// <remarks>Kubernetes: k8s.io/apiserver/pkg/registry/generic/registry ReturnDeletedObject</remarks>
    public bool ReturnDeletedObject { get; init; }

    /// <summary>True if a delete without propagationPolicy orphans the dependents; otherwise they are garbage-collected.</summary>
    /// <remarks>Kubernetes: k8s.io/apiserver/pkg/registry/rest DefaultGarbageCollectionPolicy</remarks>
    public bool OrphansDependents { get; init; }

    /// <summary>The warning sent when a delete orphans dependents because of <see cref="OrphansDependents"/>.</summary>
    public string? OrphansWarning { get; init; }

    /// <summary>The subresources, such as <c>status</c> and <c>scale</c>.</summary>
    public IReadOnlyList<SubresourceDefinition> Subresources { get; init; } = [];

    /// <summary>
    /// The fields that field selectors support besides metadata.name and metadata.namespace, each with a function that reads its value (""
    /// if absent).
    /// </summary>
    public IReadOnlyDictionary<string, Func<JsonElement, string>> SelectableFields { get; init; } =
        new Dictionary<string, Func<JsonElement, string>>();

    /// <summary>
    /// Returns the error message for a selector on an unsupported field. If null, the generic message is used, which names only
    /// metadata.name and metadata.namespace.
    /// </summary>
    /// <remarks>Kubernetes: k8s.io/apimachinery/pkg/runtime AddFieldLabelConversionFunc</remarks>
    public Func<string, string>? UnknownField { get; init; }

    /// <summary>Columns of <c>kubectl get</c>; null means Name and Age.</summary>
    public IReadOnlyList<PrinterColumn>? Columns { get; init; }

    /// <summary>Builds a table row from the object and the current time: one cell per column, each a string, long or null.</summary>
    public Func<JsonElement, DateTimeOffset, object?[]>? Row
    {
        get => RawRow is { } raw ? (o, now) => raw(JsonMarshal.GetRawUtf8Value(o).ToArray(), now, out _) : field;
        init => (field, RawRow) = (value, null);
    }

    /// <summary>Builds the row from unparsed JSON. A kind that has a view sets this instead of <see cref="Row"/>.</summary>
    internal RowPrinter? RawRow { get; init; }

    /// <summary>Converts a stored object to this version in place, for example a core Event to events.k8s.io.</summary>
    public Action<JsonObject>? FromStorage { get; init; }

    /// <summary>Converts an object of this version to the stored form in place; the inverse of <see cref="FromStorage"/>.</summary>
    public Action<JsonObject>? ToStorage { get; init; }

    /// <summary>The group, version and kind of the objects.</summary>
    public GroupVersionKind GroupVersionKind => new(Group, Version, Kind);

    /// <summary>The group, version and plural name of the resource.</summary>
    public GroupVersionResource GroupVersionResource => new(Group, Version, Plural);

    /// <summary>The group and plural name of the resource, without a version.</summary>
    public GroupResource GroupResource => new(Group, Plural);
}

/// <summary>
/// A subresource that reads and writes part of its parent object (<c>status</c>, <c>scale</c>). Other subresources (binding, eviction, log,
/// exec, token) have their own HTTP endpoints and are defined here only for discovery.
/// </summary>
public sealed record SubresourceDefinition
{
    /// <summary>The last segment of the subresource's URL, such as <c>status</c>.</summary>
    public required string Name { get; init; }

    /// <summary>The kind that the subresource accepts and returns.</summary>
    public required GroupVersionKind Kind { get; init; }

    /// <summary>The API verbs that the subresource supports.</summary>
    public required IReadOnlyList<string> Verbs { get; init; }

    /// <summary>Prepares an update, given (new, old): restores every field that this subresource may not change.</summary>
    public Action<JsonObject, JsonObject, RequestFacts>? PrepareForUpdate
    {
        get => IndexedObjects.ForTrees(BeforeUpdate, Schema);
        init => BeforeUpdate = value is null ? null : (updated, old, facts) => value(updated.EditTree(), old.Tree, facts);
    }

    /// <summary><see cref="PrepareForUpdate"/> for a kind that has a view.</summary>
    internal Action<IndexedObject, IndexedObject, RequestFacts>? BeforeUpdate { get; init; }

    /// <summary>Validates an update through this subresource, given (new, old).</summary>
    public Func<JsonObject, JsonObject, List<FieldError>>? ValidateUpdate
    {
        get => IndexedObjects.ForTrees(CheckUpdate, Schema);
        init => CheckUpdate = value is null ? null : (updated, old) => value(updated.Tree, old.Tree);
    }

    /// <summary><see cref="ValidateUpdate"/> for a kind that has a view.</summary>
    internal Func<IndexedObject, IndexedObject, List<FieldError>>? CheckUpdate { get; init; }

    /// <summary>Builds the subresource's own kind (Scale) from the parent; null if the subresource returns the parent itself.</summary>
    public Func<JsonObject, JsonObject>? View { get; init; }

    /// <summary>Validates the changed view; its errors are about <see cref="Kind"/>, not about the parent.</summary>
    public Func<JsonObject, List<FieldError>>? ValidateView { get; init; }

    /// <summary>Writes the changed view back into the parent, given (parent, view).</summary>
    public Action<JsonObject, JsonObject>? Merge { get; init; }

    /// <summary>Does what upstream's conversion does to a request, before the owners of its fields are recorded.</summary>
    internal Action<IndexedObject>? Convert { get; init; }

    /// <summary>The parent's field that a Scale's <c>spec.replicas</c> stands for.</summary>
    internal string ReplicasPath { get; init; } = "spec.replicas";

    /// <summary>False if the part that this subresource writes has no defaults, so that a patch of it need not look for any.</summary>
    internal bool NeedsDefaults { get; init; } = true;

    /// <summary>The fields of the metadata that <see cref="PrepareForUpdate"/> restores, so that no writer owns them.</summary>
    internal IReadOnlyList<string> KeptMetadata { get; init; } = [];

    private ValueSchema Schema => (BuiltinSchemas.Set.Find(Kind) ?? IndexedObjects.AnyKind).OpenValue;
}

using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Client;

/// <summary>The query parameters of a request about one object. The defaults add nothing to the URL.</summary>
public sealed record RequestOptions
{
    /// <summary>The default options.</summary>
    public static readonly RequestOptions None = new();

    /// <summary>The subresource to address, such as <c>status</c>, <c>scale</c> or <c>binding</c>; empty for the object itself.</summary>
    public string Subresource { get; init; } = "";

    /// <summary>True validates and admits the write without storing it.</summary>
    public bool DryRun { get; init; }

    /// <summary>The writer's name in <c>managedFields</c>. Server-side apply requires it.</summary>
    public string FieldManager { get; init; } = "";

    /// <summary>The handling of unknown fields: <c>Ignore</c>, <c>Warn</c> or <c>Strict</c>. Empty is the server's default.</summary>
    public string FieldValidation { get; init; } = "";

    /// <summary>For server-side apply: true takes over conflicting fields from other field managers.</summary>
    public bool Force { get; init; }

    /// <summary>For reads: the object may be stale, but no older than this version. Empty reads the newest.</summary>
    public string ResourceVersion { get; init; } = "";

    /// <summary>Creates options that address a subresource, such as <c>status</c>.</summary>
    public static RequestOptions For(string subresource) => new() { Subresource = subresource };
}

/// <summary>Options of list, watch and deletecollection.</summary>
public sealed record ListOptions
{
    /// <summary>Selects all objects, at the newest version.</summary>
    public static readonly ListOptions None = new();

    /// <summary>A label selector such as <c>app=web,tier in (a,b)</c>; empty selects all.</summary>
    public string LabelSelector { get; init; } = "";

    /// <summary>A field selector such as <c>spec.nodeName=node-1</c>; empty selects all.</summary>
    public string FieldSelector { get; init; } = "";

    /// <summary>The version to list at, or after which a watch begins. Empty is the newest; <c>0</c> allows any cached one.</summary>
    public string ResourceVersion { get; init; } = "";

    /// <summary>How a list reads <see cref="ResourceVersion"/>: <c>Exact</c>, <c>NotOlderThan</c>, or empty.</summary>
    public string ResourceVersionMatch { get; init; } = "";

    /// <summary>Page size; 0 asks for everything at once.</summary>
    public int Limit { get; init; }

    /// <summary>The token of the previous page, from <see cref="KubeList.Continue"/>.</summary>
    public string Continue { get; init; } = "";

    /// <summary>True requests only PartialObjectMetadata. A server that does not support it returns whole objects.</summary>
    public bool MetadataOnly { get; init; }

    /// <summary>The time after which the server ends a watch; zero uses the server's default.</summary>
    public TimeSpan Timeout { get; init; }

    /// <summary>True requests bookmark events in a watch.</summary>
    public bool Bookmarks { get; init; }
}

/// <summary>The body of a delete (metav1.DeleteOptions).</summary>
public sealed record DeleteOptions
{
    /// <summary>Deletes with the resource's defaults.</summary>
    public static readonly DeleteOptions None = new();

    /// <summary>The seconds that a pod gets to stop; 0 deletes at once, null keeps the object's own period.</summary>
    public long? GracePeriodSeconds { get; init; }

    /// <summary>
    /// The deletion policy for dependents: <c>Background</c>, <c>Foreground</c>, <c>Orphan</c>, or empty for the resource's default.
    /// </summary>
    public string PropagationPolicy { get; init; } = "";

    /// <summary>Deletes only an object with this uid, not a successor of the same name. Empty: any.</summary>
    public string PreconditionUid { get; init; } = "";

    /// <summary>Deletes only if the object still has this version. Empty: any.</summary>
    public string PreconditionResourceVersion { get; init; } = "";

    /// <summary>True checks the deletion without doing it.</summary>
    public bool DryRun { get; init; }

    /// <summary>The options as the body of a DELETE request.</summary>
    public JsonObject ToJson()
    {
        JsonObject json = new() { ["kind"] = "DeleteOptions", ["apiVersion"] = "v1" };
        if (GracePeriodSeconds is { } grace)
        {
            json["gracePeriodSeconds"] = grace;
        }

        if (PropagationPolicy.Length > 0)
        {
            json["propagationPolicy"] = PropagationPolicy;
        }

        if (PreconditionUid.Length > 0 || PreconditionResourceVersion.Length > 0)
        {
            JsonObject preconditions = new();
            if (PreconditionUid.Length > 0)
            {
                preconditions["uid"] = PreconditionUid;
            }

            if (PreconditionResourceVersion.Length > 0)
            {
                preconditions["resourceVersion"] = PreconditionResourceVersion;
            }

            json["preconditions"] = preconditions;
        }

        if (DryRun)
        {
            json["dryRun"] = new JsonArray("All");
        }

        return json;
    }
}

/// <summary>The format of a patch body.</summary>
public enum PatchKind
{
    /// <summary>JSON merge patch (RFC 7386): objects are merged, lists replaced, and null removes a field.</summary>
    Merge,

    /// <summary>Strategic merge patch: lists are merged by their keys. Custom resources refuse it.</summary>
    Strategic,

    /// <summary>JSON patch (RFC 6902): a list of operations.</summary>
    Json,

    /// <summary>Server-side apply; needs <see cref="RequestOptions.FieldManager"/>.</summary>
    Apply,
}

/// <summary>A request body, converted implicitly from a JSON node, UTF-8 bytes or a <see cref="KubeObject"/>.</summary>
public readonly struct KubeBody
{
    private KubeBody(ReadOnlyMemory<byte> utf8) => Utf8 = utf8;

    /// <summary>The body as UTF-8 JSON.</summary>
    public ReadOnlyMemory<byte> Utf8 { get; }

    /// <summary>Serializes a JSON node as the body.</summary>
    public static implicit operator KubeBody(JsonNode node) => new(JsonBytes.Of(node));

    /// <summary>Uses UTF-8 JSON as the body, without copying it.</summary>
    public static implicit operator KubeBody(byte[] utf8) => new(utf8);

    /// <summary>Uses UTF-8 JSON as the body, without copying it.</summary>
    public static implicit operator KubeBody(ReadOnlyMemory<byte> utf8) => new(utf8);

    /// <summary>Uses a copy of an object as the body.</summary>
    public static implicit operator KubeBody(KubeObject value) => new(value.Utf8.ToArray());
}

/// <summary>One page, or all pages, of a list.</summary>
public sealed record KubeList(IReadOnlyList<KubeObject> Items, string ResourceVersion, string Continue);

/// <summary>The type of a watch event.</summary>
public enum WatchEventType
{
    /// <summary>The object was created, or began to match the watch's selectors.</summary>
    Added,

    /// <summary>The object was changed.</summary>
    Modified,

    /// <summary>The object was deleted, or no longer matches the watch's selectors.</summary>
    Deleted,

    /// <summary>No change: the object carries only the resourceVersion up to which everything has been sent.</summary>
    Bookmark,
}

/// <summary>One event of a watch.</summary>
public readonly record struct WatchEvent(WatchEventType Type, KubeObject Object);

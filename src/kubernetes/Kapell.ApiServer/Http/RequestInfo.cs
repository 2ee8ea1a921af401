using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>The verb, resource and name of a request, parsed from its HTTP method and URL.</summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/request/requestinfo.go</remarks>
public sealed record RequestInfo
{
    private static readonly string[] NamespaceSubresources = ["status", "finalize"];

    /// <summary>True for a request for an API resource, false for other paths such as /healthz and discovery.</summary>
    public required bool IsResourceRequest { get; init; }

    /// <summary>The decoded URL path.</summary>
    public required string Path { get; init; }

    /// <summary>
    /// The API verb: get, list, watch, create, update, patch, delete, deletecollection or proxy. For non-resource requests, the lower-case
    /// HTTP method.
    /// </summary>
    public required string Verb { get; init; }

    /// <summary>The API group; empty for the core group.</summary>
    public string Group { get; init; } = "";

    /// <summary>The API version, such as <c>v1</c>.</summary>
    public string Version { get; init; } = "";

    /// <summary>The namespace in the path, or empty. For a Namespace object it is the object's own name.</summary>
    public string Namespace { get; init; } = "";

    /// <summary>The plural resource name, such as <c>pods</c>.</summary>
    public string Resource { get; init; } = "";

    /// <summary>The subresource, such as <c>status</c>; empty for the resource itself.</summary>
    public string Subresource { get; init; } = "";

    /// <summary>
    /// The object's name from the path, or from a <c>metadata.name=x</c> field selector of a list or watch; otherwise empty.
    /// </summary>
    public string Name { get; init; } = "";

    /// <summary>True if <see cref="Name"/> comes from the path, not from a field selector.</summary>
    public bool NameInPath { get; init; }

    /// <summary>The path segments from the resource on: resource, name, subresource, and any proxy path.</summary>
    public IReadOnlyList<string> Parts { get; init; } = [];

    /// <summary>The unparsed field selector of a list, watch or deletecollection; otherwise empty.</summary>
    public string FieldSelector { get; init; } = "";

    /// <summary>The unparsed label selector of a list, watch or deletecollection; otherwise empty.</summary>
    public string LabelSelector { get; init; } = "";

    /// <summary>True if the path has <c>namespaces/NAME</c> before the resource. False for the path of a Namespace object.</summary>
    internal bool IsBelowNamespace { get; init; }

    /// <summary>True if the verb is a segment of the path, as in the legacy <c>/api/v1/watch/pods</c>.</summary>
    internal bool VerbInPath { get; init; }

    /// <summary>The decoded path after the subresource: empty, or beginning with a slash.</summary>
    internal string Subpath =>
        Parts.Count < 3 ? "" : string.Concat(Parts.Skip(3).Select(static p => "/" + p)) + Path[Path.TrimEnd('/').Length..];

    /// <summary>True for the verbs get, list, watch, head and options.</summary>
    public bool IsReadOnly => Verb is "get" or "list" or "watch" or "head" or "options";

    /// <summary>Parses a request's method, path and query.</summary>
    /// <param name="method">The HTTP method, upper case.</param>
    /// <param name="path">The decoded path.</param>
    /// <param name="query">The query's values by name.</param>
    public static RequestInfo Parse(string method, string path, IQueryCollection query)
    {
        RequestInfo other = new() { IsResourceRequest = false, Path = path, Verb = method.ToLowerInvariant() };
        ReadOnlySpan<string> parts = path.Trim('/').Split('/');
        if (parts.Length < 3 || parts[0] is not ("api" or "apis"))
        {
            return other;
        }

        bool grouped = parts[0] == "apis";
        parts = parts[1..];
        string group = "";
        if (grouped)
        {
            if (parts.Length < 3)
            {
                return other;
            }

            group = parts[0];
            parts = parts[1..];
        }

        string version = parts[0];
        parts = parts[1..];
        bool verbInPath = parts[0] is "proxy" or "watch" && parts.Length >= 2;
        string verb = verbInPath ? parts[0] : method switch
        {
            "POST" => "create", "GET" or "HEAD" => "get", "PUT" => "update", "PATCH" => "patch", "DELETE" => "delete", _ => "",
        };
        parts = verbInPath ? parts[1..] : parts;
        string ns = "";
        bool isBelowNamespace = false;
        if (parts[0] == "namespaces" && parts.Length > 1)
        {
            ns = parts[1];
            isBelowNamespace = parts.Length > 2 && !NamespaceSubresources.Contains(parts[2]);
            parts = isBelowNamespace ? parts[2..] : parts;
        }

        string name = parts.Length >= 2 ? parts[1] : "";
        bool nameInPath = name.Length > 0;
        string subresource = parts.Length >= 3 && verb != "proxy" ? parts[2] : "";
        if (!nameInPath && verb == "get")
        {
            verb = query.Flag("watch") ? "watch" : "list";
            name = NameFromSelector(query.First("fieldSelector"));
        }
        else if (!nameInPath && verb == "delete")
        {
            verb = "deletecollection";
        }

        bool selectors = !verbInPath && verb is "list" or "watch" or "deletecollection";
        return other with
        {
            IsResourceRequest = true, Verb = verb, Group = group, Version = version, Namespace = ns, Resource = parts[0], Name = name,
            NameInPath = nameInPath, Subresource = subresource, Parts = parts.ToArray(), IsBelowNamespace = isBelowNamespace,
            VerbInPath = verbInPath,
            FieldSelector = selectors ? query.First("fieldSelector") : "",
            LabelSelector = selectors ? query.First("labelSelector") : "",
        };
    }

    /// <summary>Parses a bool parameter as upstream does: true if present and neither "false" nor "0".</summary>
    public static bool IsTrue(string? value) => value is not null && value.ToLowerInvariant() is not ("false" or "0");

    // The handler's own parser reads the selector: in "metadata.name!=a\,metadata.name=b" the comma is part of a value.
    private static string NameFromSelector(string text) =>
        text.Length > 0 && Machinery.FieldSelector.TryParse(text, out FieldSelector selector, out _)
            && selector.ExactValue("metadata.name") is { } name and not ("." or "..") && !name.AsSpan().ContainsAny('/', '%') ? name : "";
}

using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Story.Watching;

/// <summary>A resource whose changes are kept.</summary>
/// <param name="Kind">Of its objects.</param>
/// <param name="Namespace">Only this one; empty for all.</param>
internal sealed record WatchedResource(GroupVersionResource Resource, string Kind, string Namespace = "")
{
    /// <summary>
    /// Not kept: requests that nothing stores, the older form of EndpointSlices, and the same events under another name.
    /// </summary>
    private static readonly string[] Skipped = ["/endpoints", "/componentstatuses", "events.k8s.io/events"];

    public bool IsNamespaced { get; init; }

    public IReadOnlyList<string> ShortNames { get; init; } = [];

    public string ApiVersion => Resource.Group.Length == 0 ? Resource.Version : $"{Resource.Group}/{Resource.Version}";

    /// <summary>Values of secrets are not even asked for.</summary>
    public bool MetadataOnly => Resource is { Group: "", Resource: "secrets" };

    /// <summary>All resources that the API server serves and that can be watched, each in its preferred version.</summary>
    public static async Task<IReadOnlyList<WatchedResource>> FindAsync(KubeClient client, CancellationToken cancellation)
    {
        List<WatchedResource> all = [.. Of("", "v1", await client.GetPathAsync("/api/v1", cancellation))];
        KubeObject groups = await client.GetPathAsync("/apis", cancellation);
        foreach (JsonElement group in groups.Root.Items("groups"))
        {
            (string name, string version) = (group.Text("name"), group.Get("preferredVersion").Text("version"));
            try
            {
                all.AddRange(Of(name, version, await client.GetPathAsync($"/apis/{name}/{version}", cancellation)));
            }
            catch (StatusException)
            {
                // The group belongs to another server, which does not answer now; it is looked for again later.
            }
        }

        return all;
    }

    private static IEnumerable<WatchedResource> Of(string group, string version, KubeObject list) =>
        list.Root.Items("resources")
            .Where(r => !r.Text("name").Contains('/', StringComparison.Ordinal) && !Skipped.Contains($"{group}/{r.Text("name")}")
                && r.Items("verbs").Count(static v => v.GetString() is "list" or "watch") == 2)
            .Select(r => new WatchedResource(new GroupVersionResource(group, version, r.Text("name")), r.Text("kind"),
                // Those of nodes say every ten seconds that the node lives, and nothing else.
                r.Text("name") == "leases" ? "kube-system" : "")
            {
                IsNamespaced = r.Bool("namespaced"), ShortNames = [.. r.Items("shortNames").Select(static n => n.ToString())],
            });
}

using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Story.Watching;

/// <summary>A resource whose changes are recorded in the history.</summary>
/// <param name="Kind">The kind of the resource's objects.</param>
/// <param name="Namespace">The only namespace to watch; empty for all.</param>
internal sealed record WatchedResource(GroupVersionResource Resource, string Kind, string Namespace = "")
{
    /// <summary>
    /// Resources that are not recorded: Endpoints and events.k8s.io duplicate others, and ComponentStatuses are not stored.
    /// </summary>
    private static readonly string[] Skipped = ["/endpoints", "/componentstatuses", "events.k8s.io/events"];

    public bool IsNamespaced { get; init; }

    public IReadOnlyList<string> ShortNames { get; init; } = [];

    public string ApiVersion => Resource.Group.Length == 0 ? Resource.Version : $"{Resource.Group}/{Resource.Version}";

    /// <summary>True for Secrets, whose values the recorder never requests.</summary>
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
                // An aggregated API server is unavailable; the next discovery retries its group.
            }
        }

        return all;
    }

    private static IEnumerable<WatchedResource> Of(string group, string version, KubeObject list) =>
        list.Root.Items("resources")
            .Where(r => !r.Text("name").Contains('/', StringComparison.Ordinal) && !Skipped.Contains($"{group}/{r.Text("name")}")
                && r.Items("verbs").Count(static v => v.GetString() is "list" or "watch") == 2)
            .Select(r => new WatchedResource(new GroupVersionResource(group, version, r.Text("name")), r.Text("kind"),
                // Watch only the Leases in kube-system: node Leases are mere heartbeats, renewed every ten seconds.
                r.Text("name") == "leases" ? "kube-system" : "")
            {
                IsNamespaced = r.Bool("namespaced"), ShortNames = [.. r.Items("shortNames").Select(static n => n.ToString())],
            });
}

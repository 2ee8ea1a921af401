using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.History;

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

    /// <summary>True if the store encrypts the resource.</summary>
    public bool IsEncrypted { get; init; }

    /// <summary>True if objects are recorded as <see cref="HiddenObject"/>.</summary>
    public bool HidesValues => IsEncrypted || Resource is { Group: "", Resource: "secrets" };

    public bool IsRecorded => !Skipped.Contains($"{Resource.Group}/{Resource.Resource}");

    /// <summary>Returns the gap that says that the history leaves a resource out, wholly or in a namespace; null if it does not.</summary>
    public static Gap? OmissionOf(string group, string resource, string ns) =>
        Skipped.Contains($"{group}/{resource}") ? new Gap(DateTimeOffset.UnixEpoch, null, Gap.Skipped, Gap.NameOf(group, resource))
        : NamespaceOf(group, resource) is not { Length: > 0 } only || ns == only ? null
        : new Gap(DateTimeOffset.UnixEpoch, null, ns.Length == 0 ? Gap.Partial : Gap.Skipped,
            Gap.NameOf(group, resource) + (ns.Length == 0 ? "" : $" ({ns})"));

    /// <summary>
    /// Returns all resources that can be watched, each in the first version that has it, the preferred one first; and the groups whose
    /// discovery has failed.
    /// </summary>
    public static async Task<(IReadOnlyList<WatchedResource> Resources, IReadOnlyList<string> Failed)> FindAsync(KubeClient client,
        CancellationToken cancellation)
    {
        List<WatchedResource> all = [.. Of("", "v1", await client.GetPathAsync("/api/v1", cancellation))];
        List<string> failed = [];
        KubeObject groups = await client.GetPathAsync("/apis", cancellation);
        foreach (JsonElement group in groups.Root.Items("groups"))
        {
            string name = group.Text("name");
            foreach (string version in group.Items("versions").Prepend(group.Get("preferredVersion")).Select(static v => v.Text("version"))
                .Where(static v => v.Length > 0).Distinct())
            {
                try
                {
                    all.AddRange(Of(name, version, await client.GetPathAsync($"/apis/{name}/{version}", cancellation)));
                }
                catch (Exception e) when (e is StatusException or TimeoutException or JsonException)
                {
                    failed.Add(name); // an aggregated API server is unavailable; the next discovery retries its group
                }
            }
        }

        return ([.. all.DistinctBy(static r => r.Resource.GroupResource)], failed);
    }

    /// <summary>Only the Leases in kube-system are watched: node Leases are mere heartbeats, renewed every ten seconds.</summary>
    private static string NamespaceOf(string group, string resource) =>
        group == "coordination.k8s.io" && resource == "leases" ? "kube-system" : "";

    private static IEnumerable<WatchedResource> Of(string group, string version, KubeObject list) =>
        list.Root.Items("resources")
            .Where(static r => !r.Text("name").Contains('/', StringComparison.Ordinal)
                && r.Items("verbs").Count(static v => v.GetString() is "list" or "watch") == 2)
            .Select(r => new WatchedResource(new GroupVersionResource(group, version, r.Text("name")), r.Text("kind"),
                NamespaceOf(group, r.Text("name")))
            {
                IsNamespaced = r.Bool("namespaced"), ShortNames = [.. r.Items("shortNames").Select(static n => n.ToString())],
            });
}

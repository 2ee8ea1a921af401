using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Controllers.Shared;

/// <summary>An API resource as discovery reports it.</summary>
internal sealed record ApiResource(GroupVersionResource Resource, string Kind, bool Namespaced, IReadOnlySet<string> Verbs)
{
    /// <summary>Every apiVersion in which the resource is served.</summary>
    public IReadOnlyList<string> ApiVersions { get; init; } = [Resource.ApiVersion];
}

/// <summary>
/// Each served resource once, in the most preferred version that has it. <paramref name="Failures"/> lists the group versions whose
/// discovery failed.
/// </summary>
internal sealed record Discovered(IReadOnlyList<ApiResource> Resources, IReadOnlyList<string> Failures);

/// <summary>Discovers the resources that an API server serves.</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/client-go/discovery ServerPreferredResources</remarks>
internal static class Discovery
{
    public static async Task<Discovered> PreferredAsync(KubeClient client, CancellationToken cancellation)
    {
        List<ApiResource> all = [];
        List<string> failures = [];
        await AddAsync(client, "/api/v1", "v1", all, failures, cancellation);
        KubeObject groups = await client.GetPathAsync("/apis", cancellation);
        foreach (JsonElement group in groups.Root.Items("groups"))
        {
            IEnumerable<JsonElement> versions = group.Items("versions").Prepend(group.Get("preferredVersion"));
            foreach (string version in versions.Select(static v => v.Text("groupVersion")).Where(static v => v.Length > 0).Distinct())
            {
                await AddAsync(client, "/apis/" + version, version, all, failures, cancellation);
            }
        }

        IEnumerable<ApiResource> preferred = all.GroupBy(static r => r.Resource.GroupResource)
            .Select(static same => same.First() with { ApiVersions = [.. same.Select(static r => r.Resource.ApiVersion)] });
        return new Discovered([.. preferred], failures);
    }

    private static async Task AddAsync(
        KubeClient client, string path, string groupVersion, List<ApiResource> all, List<string> failures, CancellationToken cancellation)
    {
        KubeObject list;
        try
        {
            list = await client.GetPathAsync(path, cancellation);
        }
        catch (StatusException e)
        {
            failures.Add($"{groupVersion}: {e.Message}");
            return;
        }

        int slash = groupVersion.IndexOf('/', StringComparison.Ordinal);
        string group = slash < 0 ? "" : groupVersion[..slash];
        string version = groupVersion[(slash + 1)..];
        foreach (JsonElement r in list.Root.Items("resources"))
        {
            string name = r.Text("name");
            if (name.Length > 0 && !name.Contains('/', StringComparison.Ordinal))
            {
                all.Add(new ApiResource(new GroupVersionResource(group, version, name), r.Text("kind"), r.Bool("namespaced"),
                    r.Items("verbs").Select(v => v.GetString() ?? "").ToHashSet(StringComparer.Ordinal)));
            }
        }
    }
}

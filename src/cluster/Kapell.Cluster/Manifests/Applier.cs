using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Cluster.Manifests;

/// <summary>
/// Applies objects of any kind, as <c>kubectl apply --server-side</c> does. CustomResourceDefinitions and namespaces go first.
/// </summary>
/// <param name="manager">The field manager.</param>
internal sealed class Applier(KubeClient client, string manager, TimeProvider time)
{
    private static readonly TimeSpan ServedIn = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(10);
    private readonly RequestOptions _apply = new() { FieldManager = manager, Force = true, FieldValidation = "Strict" };
    private readonly Dictionary<(string GroupVersion, string Kind), (GroupVersionResource Resource, bool Namespaced)> _known = [];

    /// <param name="ns">The namespace of objects that name none.</param>
    /// <exception cref="StatusException">The API server refuses an object.</exception>
    public async Task ApplyAsync(IEnumerable<JsonObject> objects, string ns, CancellationToken cancellation)
    {
        foreach (JsonObject json in objects.OrderBy(Rank))
        {
            (GroupVersionResource resource,
                bool namespaced) = await FindAsync((string)json["apiVersion"]!, (string)json["kind"]!, TimeSpan.Zero, cancellation)
                    .ConfigureAwait(false);
            string name = (string?)json["metadata"]?["name"]
                ?? throw new StatusException(Status.BadRequest($"a {json["kind"]} has no metadata.name"));
            ObjectKey key = new(!namespaced ? "" : (string?)json["metadata"]!["namespace"] ?? ns, name);
            await client.PatchAsync(resource, key, PatchKind.Apply, json, _apply, cancellation).ConfigureAwait(false);
            if (resource.Resource == "customresourcedefinitions")
            {
                await FindAsync(GroupVersionOf(json), (string)json["spec"]!["names"]!["kind"]!, ServedIn, cancellation)
                    .ConfigureAwait(false);
            }
        }
    }

    private static int Rank(JsonObject json) => (string)json["kind"]! switch { "CustomResourceDefinition" => 0, "Namespace" => 1, _ => 2 };

    private static string GroupVersionOf(JsonObject definition) =>
        $"{definition["spec"]!["group"]}/{definition["spec"]!["versions"]!.AsArray().First(v => (bool)v!["served"]!)!["name"]}";

    /// <summary>Resolves a kind to its resource through discovery.</summary>
    /// <param name="patience">How long to retry, because a new CustomResourceDefinition is not served at once.</param>
    private async Task<(GroupVersionResource Resource, bool Namespaced)> FindAsync(
        string groupVersion, string kind, TimeSpan patience, CancellationToken cancellation)
    {
        long began = time.GetTimestamp();
        while (true)
        {
            if (_known.TryGetValue((groupVersion, kind), out (GroupVersionResource, bool) found))
            {
                return found;
            }

            bool served = await LearnAsync(groupVersion, cancellation).ConfigureAwait(false);
            if (!_known.ContainsKey((groupVersion, kind)))
            {
                if (time.GetElapsedTime(began) >= patience)
                {
                    throw new StatusException(
                        Status.BadRequest($"the API server serves no {kind} of "
                            + $"{groupVersion}{(served ? "" : ", and nothing else of it")}"));
                }

                await Task.Delay(Pause, time, cancellation).ConfigureAwait(false);
            }
        }
    }

    private async Task<bool> LearnAsync(string groupVersion, CancellationToken cancellation)
    {
        KubeObject list;
        try
        {
            list = await client.GetPathAsync((groupVersion.Contains('/') ? "/apis/" : "/api/") + groupVersion, cancellation)
                .ConfigureAwait(false);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return false;
        }

        string[] parts = groupVersion.Split('/');
        foreach (JsonElement resource in list.Root.Items("resources").Where(r => !r.Text("name").Contains('/')))
        {
            _known[(groupVersion, resource.Text("kind"))] =
                (new GroupVersionResource(parts.Length > 1 ? parts[0] : "", parts[^1], resource.Text("name")), resource.Bool("namespaced"));
        }

        return true;
    }
}

using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Controllers.StorageMigrations;

/// <summary>Maintains a CRD's <c>status.storedVersions</c>, the versions in which its objects may still be stored.</summary>
internal sealed class StoredVersions(KubeClient client)
{
    private static readonly GroupVersionResource Definitions = new("apiextensions.k8s.io", "v1", "customresourcedefinitions");

    /// <summary>Returns the resource's CRD; null for a built-in or aggregated resource.</summary>
    public async Task<KubeObject?> DefinitionAsync(GroupVersionResource resource, CancellationToken cancellation)
    {
        try
        {
            return resource.Group.Length == 0 ? null
                : await client.GetAsync(Definitions, new ObjectKey("", $"{resource.Resource}.{resource.Group}"), cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    }

    /// <summary>Reduces storedVersions to the storage version, unless the CRD changed during the migration.</summary>
    /// <param name="before">The CRD as it was before the first object was rewritten.</param>
    public async Task KeepOnlyPresentAsync(KubeObject before, CancellationToken cancellation)
    {
        KubeObject now = await client.GetAsync(Definitions, before.Key, cancellation);
        string present = now.Spec.Items("versions").First(static v => v.Bool("storage")).Text("name");
        if (now.Uid != before.Uid || now.Metadata.Long("generation") != before.Metadata.Long("generation")
            || now.Status.Items("storedVersions").All(v => v.GetString() == present))
        {
            return;
        }

        JsonObject json = now.ToNode();
        json.ObjectOrNew("status")["storedVersions"] = new JsonArray(present);
        try
        {
            await client.UpdateStatusAsync(Definitions, before.Key, json, cancellation);
        }
        catch (StatusException e) when (e.IsConflict)
        {
            // The CRD is being changed concurrently. An extra entry in storedVersions is harmless.
        }
    }
}

using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Controllers.Shared;

/// <summary>A finalizer that keeps an object while it is in use.</summary>
internal sealed class ProtectionFinalizer(KubeClient client, GroupVersionResource resource, string name)
{
    /// <summary>
    /// Puts the finalizer on a living object, which loses it by <c>kubectl replace</c>, and takes it off a deleted one that is unused.
    /// </summary>
    /// <returns>True if the object needed a write, which makes the caller's copy stale.</returns>
    public async Task<bool> SyncAsync(KubeObject o, Func<Task<bool>> isUsed, CancellationToken cancellation)
    {
        List<string?> finalizers = [.. o.Metadata.Items("finalizers").Select(static f => f.GetString())];
        bool isProtected = finalizers.Contains(name);
        if (!o.IsDeleting && !isProtected)
        {
            finalizers.Add(name);
        }
        else if (o.IsDeleting && isProtected && !await isUsed())
        {
            finalizers.RemoveAll(f => f == name);
        }
        else
        {
            return false;
        }

        JsonObject json = o.ToNode();
        json.Child("metadata")["finalizers"] = new JsonArray([.. finalizers.Select(static f => (JsonNode?)f)]);
        try
        {
            await client.UpdateAsync(resource, o.Key, json, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // The cache does not show the deletion yet.
        }

        return true;
    }
}

using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Controllers.Shared;

/// <summary>Reads from the API server, for decisions that a stale cache must not make.</summary>
internal static class LiveReads
{
    /// <summary>Returns the object, or null if it does not exist.</summary>
    public static async Task<KubeObject?> FindAsync(
        this KubeClient client, GroupVersionResource resource, ObjectKey key, CancellationToken cancellation)
    {
        try
        {
            return await client.GetAsync(resource, key, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    }
}

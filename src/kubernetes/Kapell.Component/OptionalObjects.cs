using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Component;

internal static class OptionalObjects
{
    /// <returns>Null if the object does not exist.</returns>
    public static async Task<KubeObject?> FindAsync(this KubeClient client, GroupVersionResource resource, ObjectKey key,
        CancellationToken stopping)
    {
        try
        {
            return await client.GetAsync(resource, key, stopping);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    }
}

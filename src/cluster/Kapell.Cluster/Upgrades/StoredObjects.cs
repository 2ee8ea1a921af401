using System.Runtime.CompilerServices;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Cluster.Upgrades;

/// <summary>Reads all objects of a resource in pages, so that a large cluster's need not fit into memory.</summary>
internal static class StoredObjects
{
    private const int PageObjects = 100;

    /// <returns>Nothing for a resource that is not served: its CRD is missing, or <c>--runtime-config</c> has switched it off.</returns>
    public static async IAsyncEnumerable<KubeObject> ListAsync(
        KubeClient client, GroupVersionResource resource, [EnumeratorCancellation] CancellationToken stopping)
    {
        ListOptions next = new() { Limit = PageObjects };
        do
        {
            KubeList page;
            try
            {
                page = await client.ListPageAsync(resource, "", next, stopping);
            }
            catch (StatusException e) when (e.Code == 404)
            {
                yield break;
            }

            foreach (KubeObject stored in page.Items)
            {
                yield return stored;
            }

            next = next with { Continue = page.Continue };
        }
        while (next.Continue.Length > 0);
    }
}

using Kapell.Chaos.World;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Chaos.Checks;

/// <summary>The cluster's objects for one check, read with one list request per resource.</summary>
internal sealed class Snapshot(ChaosCluster world)
{
    private readonly Dictionary<GroupVersionResource, ILookup<string, KubeObject>> _read = [];

    public async Task ReadAsync(params GroupVersionResource[] resources)
    {
        foreach (GroupVersionResource resource in resources)
        {
            KubeList list = await world.Client.ListAsync(resource, "", CancellationToken.None);
            _read[resource] = list.Items.ToLookup(static o => o.Namespace, StringComparer.Ordinal);
        }
    }

    public IEnumerable<KubeObject> Of(GroupVersionResource resource, string ns) => _read[resource][ns];

    public IEnumerable<KubeObject> All(GroupVersionResource resource) => _read[resource].SelectMany(static g => g);

    public static string OwnerOf(KubeObject o) =>
        o.Metadata.Items("ownerReferences").FirstOrDefault(static r => r.Bool("controller")).Text("uid");

    public static bool IsReady(KubeObject pod) => !pod.IsDeleting && pod.Status.Text("phase") == "Running"
        && pod.Status.Items("conditions").Any(static c => c.Text("type") == "Ready" && c.Text("status") == "True");

    public static bool IsOver(KubeObject pod) => pod.Status.Text("phase") is "Succeeded" or "Failed";
}

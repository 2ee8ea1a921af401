using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Bench.Scheduling;

/// <summary>Creates the namespaces, nodes, pods and volumes of a scheduler workload.</summary>
internal sealed class BenchObjects(KubeClient client, CancellationToken cancellation)
{
    private const string Driver = "bench.example.com";
    private static readonly GroupVersionResource CsiNodes = new("storage.k8s.io", "v1", "csinodes");

    public Task CreateNamespaceAsync(string name) => CreateAsync(Resources.Namespaces, "", New("v1", "Namespace", name));

    public async Task CreateNodeAsync(NodeShape shape, int number)
    {
        await CreateAsync(Resources.Nodes, "", shape.Create(number));
        if (shape.Volumes > 0)
        {
            string name = NodeShape.NameOf(number);
            await CreateAsync(CsiNodes, "", New("storage.k8s.io/v1", "CSINode", name, new JsonObject
            {
                ["drivers"] = new JsonArray(
                    new JsonObject { ["name"] = Driver, ["nodeID"] = name,
                        ["allocatable"] = new JsonObject { ["count"] = shape.Volumes } }),
            }));
        }
    }

    public async Task CreatePodAsync(PodShape shape, string ns, string name)
    {
        if (shape.HasVolume)
        {
            await CreateVolumeAsync(ns, name);
        }

        await CreateAsync(Resources.Pods, ns, shape.Create(ns, name));
    }

    /// <summary>Creates a PersistentVolume and a claim that are already bound to each other.</summary>
    private async Task CreateVolumeAsync(string ns, string name)
    {
        string volume = $"{ns}-{name}";
        JsonArray modes = ["ReadOnlyMany"];
        JsonObject room = new() { ["storage"] = "1Gi" };
        await CreateAsync(Resources.PersistentVolumes, "", New("v1", "PersistentVolume", volume, new JsonObject
        {
            ["accessModes"] = modes, ["capacity"] = room, ["csi"] = new JsonObject { ["driver"] = Driver, ["volumeHandle"] = volume },
            ["claimRef"] = new JsonObject { ["kind"] = "PersistentVolumeClaim", ["namespace"] = ns, ["name"] = name },
        }));
        JsonObject claim = New("v1", "PersistentVolumeClaim", name, new JsonObject
        {
            ["accessModes"] = modes.DeepClone(), ["resources"] = new JsonObject { ["requests"] = room.DeepClone() },
            ["volumeName"] = volume, ["storageClassName"] = "",
        });
        claim["metadata"]!["annotations"] = new JsonObject { ["pv.kubernetes.io/bind-completed"] = "true" };
        await CreateAsync(Resources.PersistentVolumeClaims, ns, claim);
    }

    private Task CreateAsync(GroupVersionResource resource, string ns, JsonObject body) =>
        client.CreatePatientlyAsync(resource, ns, body, cancellation);

    private static JsonObject New(string version, string kind, string name, JsonObject? spec = null)
    {
        JsonObject made = new() { ["apiVersion"] = version, ["kind"] = kind, ["metadata"] = new JsonObject { ["name"] = name } };
        if (spec is not null)
        {
            made["spec"] = spec;
        }

        return made;
    }
}

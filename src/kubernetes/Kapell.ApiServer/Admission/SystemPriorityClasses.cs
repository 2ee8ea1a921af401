using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Creates the two built-in PriorityClasses.</summary>
/// <remarks>Kubernetes: pkg/apis/scheduling/v1/helpers.go</remarks>
internal static class SystemPriorityClasses
{
    private static readonly (string Name, long Value, string Description)[] Classes =
    [
        ("system-node-critical", 2_000_001_000, "Used for system critical pods that must not be moved from their current node."),
        ("system-cluster-critical", 2_000_000_000,
            "Used for system critical pods that must run in the cluster, but can be moved to another node if necessary."),
    ];

    public static async Task WriteAsync(IObjectStore store, ResourceDefinition definition, CancellationToken cancellation)
    {
        foreach ((string name, long value, string description) in Classes)
        {
            JsonObject wanted = new()
            {
                ["apiVersion"] = "scheduling.k8s.io/v1", ["kind"] = "PriorityClass",
                ["metadata"] = new JsonObject { ["name"] = name, ["generation"] = 1 },
                ["value"] = value, ["description"] = description, ["preemptionPolicy"] = "PreemptLowerPriority",
            };
            try
            {
                if (await store.GetAsync(definition, new ObjectKey("", name), cancellation) is null)
                {
                    await store.CreateAsync(definition, wanted, cancellation);
                }
            }
            catch (StatusException e) when (e.IsAlreadyExists || e.Status.Reason == EtcdStorage.ReadError)
            {
                // API servers that start together race to create the same class. A damaged one can be deleted only after the start.
            }
        }
    }
}

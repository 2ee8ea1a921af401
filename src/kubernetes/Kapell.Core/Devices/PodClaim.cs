using Kapell.Machinery;

namespace Kapell.Core.Devices;

/// <summary>One entry of a pod's spec.resourceClaims.</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/dynamic-resource-allocation/resourceclaim</remarks>
/// <param name="Name">The entry's name within the pod.</param>
/// <param name="Template">The ResourceClaimTemplate that the pod's own claim is made from; empty when the pod names a claim.</param>
/// <param name="Claim">The name of the ResourceClaim; null until it is generated, empty if none is needed.</param>
public readonly record struct PodClaim(string Name, string Template, string? Claim)
{
    /// <summary>Returns the pod's resource claims. The names of generated claims come from status.resourceClaimStatuses.</summary>
    public static IReadOnlyList<PodClaim> Of(KubeObject pod)
    {
        ILookup<string, string> made = pod.Status.Items("resourceClaimStatuses")
            .ToLookup(static s => s.Text("name"), static s => s.Text("resourceClaimName"));
        return [.. pod.Spec.Items("resourceClaims").Select(c =>
        {
            string name = c.Text("name"), named = c.Text("resourceClaimName");
            return new PodClaim(name, c.Text("resourceClaimTemplateName"), named.Length > 0 ? named : made[name].FirstOrDefault());
        })];
    }
}

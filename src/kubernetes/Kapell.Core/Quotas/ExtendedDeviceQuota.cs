using Kapell.Core.Devices;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Core.Quotas;

/// <summary>Charges the devices of a ResourceClaim to the quotas of the extended resources that their DeviceClasses provide.</summary>
/// <remarks>Kubernetes: pkg/quota/v1/evaluator/core/resource_claims.go</remarks>
public static class ExtendedDeviceQuota
{
    private const string Requests = "requests.";
    private const string DevicesOfClass = ".deviceclass.resource.k8s.io/devices";
    private static readonly GroupResource Claims = new("resource.k8s.io", "resourceclaims");

    /// <summary>
    /// True for a key of a quota's spec.hard that ResourceClaims can be charged to, such as <c>requests.example.com/gpu</c>.
    /// </summary>
    public static bool Counts(string line) =>
        line.StartsWith(Requests, StringComparison.Ordinal) && line.Contains('/', StringComparison.Ordinal);

    /// <summary>Returns the claim's usage by quota key, without the devices that its pod is charged for already.</summary>
    /// <param name="classes">Finds a DeviceClass by name.</param>
    /// <param name="pods">Finds a pod in the claim's namespace by name.</param>
    public static Dictionary<string, Quantity> Of(KubeObject claim, Func<string, KubeObject?> classes, Func<string, KubeObject?> pods)
    {
        Dictionary<string, Quantity> usage = new(StringComparer.Ordinal);
        foreach ((string line, Quantity devices) in QuotaUsage.Of(Claims, claim, default)
            .Where(static u => u.Key.EndsWith(DevicesOfClass, StringComparison.Ordinal)))
        {
            string name = line[..^DevicesOfClass.Length];
            usage[$"{Requests}deviceclass.resource.kubernetes.io/{name}"] = devices;
            if (classes(name)?.Spec.Text("extendedResourceName") is { Length: > 0 } resource)
            {
                usage[Requests + resource] = usage.GetValueOrDefault(Requests + resource).Add(devices);
            }
        }

        if (PodOf(claim, pods) is { } pod)
        {
            foreach ((string resource, Quantity charged) in PodAmounts.Requests(pod.Spec))
            {
                if (usage.TryGetValue(Requests + resource, out Quantity devices))
                {
                    usage[Requests + resource] = devices > charged ? devices.Sub(charged) : Quantity.Zero;
                }
            }
        }

        return usage;
    }

    /// <summary>The pod for whose extended resources the scheduler created the claim; null for any other claim.</summary>
    private static KubeObject? PodOf(KubeObject claim, Func<string, KubeObject?> pods) =>
        ExtendedResourceClaim.PodOf(claim) is (string name, string uid) && pods(name) is { } pod && pod.Uid == uid
            // The scheduler names the claim in the pod's status after creating it, and before the binding.
            && pod.Status.Get("extendedResourceClaimStatus").Text("resourceClaimName") is var own
            && (own == claim.Name || (own.Length == 0 && pod.Spec.Text("nodeName").Length == 0)) ? pod : null;
}

using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>The resources of resource.k8s.io/v1, which older API servers do not serve.</summary>
internal static class DeviceApi
{
    private const string Group = "resource.k8s.io";
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);

    public static readonly GroupVersionResource Claims = new(Group, "v1", "resourceclaims");
    public static readonly GroupVersionResource Classes = new(Group, "v1", "deviceclasses");
    public static readonly GroupVersionResource Slices = new(Group, "v1", "resourceslices");

    /// <summary>True if the API server serves the group. Retries while the server is unreachable or rejects the request.</summary>
    public static async Task<bool> IsServedAsync(KubeClient client, TimeProvider time, CancellationToken stopping)
    {
        while (true)
        {
            try
            {
                await client.GetPathAsync($"/apis/{Group}/v1", stopping);
                return true;
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                return false;
            }
            catch (Exception e) when (!stopping.IsCancellationRequested
                && e is StatusException or HttpRequestException or TimeoutException or IOException)
            {
                await time.DelayAsync(Pause, stopping);
            }
        }
    }
}

/// <summary>The informers and reservations that device allocation reads.</summary>
internal sealed record DeviceSources(Informer Claims, Informer Classes, Informer Slices, OptionalInformer TaintRules,
    ClaimReservations Reservations);

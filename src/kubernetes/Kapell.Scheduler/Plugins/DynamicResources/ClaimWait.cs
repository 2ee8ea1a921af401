using System.Text.Json;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>Waits, before a pod is bound, for a state of a ResourceClaim in the informer cache.</summary>
internal sealed class ClaimWait(Informer claims, TimeSpan bindingTimeout, TimeProvider time)
{
    private static readonly TimeSpan CacheTimeout = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan PauseMin = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan PauseMax = TimeSpan.FromSeconds(1);

    /// <summary>Waits until the cache holds a claim that was just created.</summary>
    /// <exception cref="DeviceException">The claim did not appear.</exception>
    public async Task CachedAsync(KubeObject claim, CancellationToken stopping)
    {
        if (!await UntilAsync(() => claims.Get(claim.Key)?.Uid == claim.Uid, CacheTimeout, stopping))
        {
            throw new DeviceException($"claim {claim.Key} was created, but the watch has not reported it");
        }
    }

    /// <summary>Waits until the drivers have set all binding conditions of the claim's devices (KEP-5007).</summary>
    /// <returns>Why the devices cannot be used; null if they are ready.</returns>
    public async Task<string?> BindingConditionsAsync(KubeObject claim, CancellationToken stopping)
    {
        JsonElement allocation = claim.Status.Get("allocation");
        KubeObject latest = claim;
        IEnumerable<(string Type, bool IsTrue)> Conditions(string field) => Allocation.ResultsOf(allocation)
            .SelectMany(r => r.Items(field).Select(type => (type.ToString(), IsTrue(latest, r, type.ToString()))));
        string? Failure() => Conditions("bindingFailureConditions").Where(static c => c.IsTrue).Select(static c => c.Type).FirstOrDefault();
        bool IsDecided() => Failure() is not null || Conditions("bindingConditions").All(static c => c.IsTrue);
        if (!IsDecided())
        {
            bool isPast = KubeTime.TryParse(allocation.Text("allocationTimestamp"), out DateTimeOffset at) && at < time.GetUtcNow();
            TimeSpan waited = isPast ? time.GetUtcNow() - at : TimeSpan.Zero;
            await UntilAsync(() =>
            {
                // An older cached state can still hold the conditions of an earlier allocation.
                latest = claims.Get(claim.Key) is { } cached && cached.Status.Get("allocation").Text("allocationTimestamp")
                    == allocation.Text("allocationTimestamp") ? cached : claim;
                return IsDecided();
            }, bindingTimeout - waited, stopping);
        }

        return Failure() is { } type ? $"claim {claim.Key}: the driver reports the binding failure condition {type}"
            : IsDecided() ? null : $"claim {claim.Key}: the binding conditions were not met within the bindingTimeout of DynamicResources";
    }

    private static bool IsTrue(KubeObject claim, JsonElement result, string type) => claim.Status.Items("devices")
        .Where(d => Array.TrueForAll(["driver", "pool", "device", "shareID"], (string field) => d.Text(field) == result.Text(field)))
        .SelectMany(static d => d.Items("conditions")).Any(c => c.Text("type") == type && c.Text("status") == "True");

    private async Task<bool> UntilAsync(Func<bool> holds, TimeSpan limit, CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        for (TimeSpan pause = PauseMin; !holds(); pause = pause * 2 < PauseMax ? pause * 2 : PauseMax)
        {
            if (time.GetElapsedTime(began) >= limit)
            {
                return false;
            }

            await time.DelayAsync(pause, stopping);
        }

        return true;
    }
}

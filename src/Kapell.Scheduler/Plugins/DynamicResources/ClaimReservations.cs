using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>Device allocations that the informer cache does not show yet. Shared by all profiles. Thread-safe.</summary>
internal sealed class ClaimReservations
{
    private readonly Lock _gate = new(); // guards the field below
    private readonly Dictionary<string, Reservation> _byClaim = new(StringComparer.Ordinal);

    public void Add(KubeObject claim, IReadOnlyList<DeviceId> devices)
    {
        lock (_gate)
        {
            _byClaim[claim.Uid] = new Reservation(claim.Key, devices, null);
        }
    }

    /// <summary>Records that the allocation was persisted. The entry stays until the cache reaches that resource version.</summary>
    public void Written(string claim, KubeObject now)
    {
        lock (_gate)
        {
            if (_byClaim.TryGetValue(claim, out Reservation? known))
            {
                _byClaim[claim] = known with { Version = now.ResourceVersion };
            }
        }
    }

    /// <summary>Drops a reservation, unless it has been persisted.</summary>
    public void Remove(string claim)
    {
        lock (_gate)
        {
            if (_byClaim.TryGetValue(claim, out Reservation? known) && known.Version is null)
            {
                _byClaim.Remove(claim);
            }
        }
    }

    /// <summary>Returns the reserved devices that the cache does not show yet, by claim UID.</summary>
    public IReadOnlyDictionary<string, IReadOnlyList<DeviceId>> Unseen(Informer claims)
    {
        lock (_gate)
        {
            foreach ((string uid, Reservation known) in _byClaim.Where(static c => c.Value.Version is not null).ToArray())
            {
                if (claims.Get(known.Claim) is not { } seen || seen.Uid != uid || IsAsNew(seen.ResourceVersion, known.Version!))
                {
                    _byClaim.Remove(uid);
                }
            }

            return _byClaim.ToDictionary(static c => c.Key, static c => c.Value.Devices, StringComparer.Ordinal);
        }
    }

    private static bool IsAsNew(string seen, string written) =>
        ulong.TryParse(seen, out ulong a) && ulong.TryParse(written, out ulong b) ? a >= b : seen == written;

    private sealed record Reservation(ObjectKey Claim, IReadOnlyList<DeviceId> Devices, string? Version);
}

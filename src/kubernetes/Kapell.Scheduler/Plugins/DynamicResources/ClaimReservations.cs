using System.Text.Json;
using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>Device allocations that the informer cache does not show yet. Shared by all profiles. Thread-safe.</summary>
internal sealed class ClaimReservations
{
    private readonly Lock _gate = new(); // guards the field below
    private readonly Dictionary<string, Reservation> _byClaim = new(StringComparer.Ordinal);

    /// <summary>Reserves an allocation for one pod. The pods of a PodGroup can share it, and each calls <see cref="Remove"/>.</summary>
    public void Add(string claim, JsonElement allocation)
    {
        lock (_gate)
        {
            _byClaim[claim] = new Reservation(allocation, _byClaim.GetValueOrDefault(claim)?.Pods + 1 ?? 1, null);
        }
    }

    /// <summary>Records that the allocation was persisted. The entry stays until the cache reaches that resource version.</summary>
    /// <param name="now">The claim with the allocation. The cache must hold this or an earlier state of it.</param>
    public void Written(string claim, KubeObject now)
    {
        lock (_gate)
        {
            if (_byClaim.TryGetValue(claim, out Reservation? known))
            {
                _byClaim[claim] = known with { Written = now };
            }
        }
    }

    /// <summary>
    /// Releases one pod's reference to a reservation. The reservation ends with its last pod, unless it has been persisted.
    /// </summary>
    public void Remove(string claim)
    {
        lock (_gate)
        {
            if (_byClaim.Remove(claim, out Reservation? known) && (known.Pods > 1 || known.Written is not null))
            {
                _byClaim[claim] = known with { Pods = known.Pods - 1 };
            }
        }
    }

    /// <summary>Returns the allocations that the cache does not show yet, by claim UID.</summary>
    public IReadOnlyDictionary<string, JsonElement> Unseen(Informer claims)
    {
        lock (_gate)
        {
            foreach ((string uid, Reservation known) in _byClaim.ToArray())
            {
                if (known.Written is { } written && (claims.Get(written.Key) is not { } seen || seen.Uid != written.Uid
                    || IsAsNew(seen.ResourceVersion, written.ResourceVersion)))
                {
                    _byClaim.Remove(uid);
                }
            }

            return _byClaim.ToDictionary(static c => c.Key, static c => c.Value.Allocation, StringComparer.Ordinal);
        }
    }

    private static bool IsAsNew(string seen, string written) =>
        ulong.TryParse(seen, out ulong a) && ulong.TryParse(written, out ulong b) ? a >= b : seen == written;

    private sealed record Reservation(JsonElement Allocation, int Pods, KubeObject? Written);
}

using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Etcd.Client;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Answers most renewals of the scheduler's and the controller manager's Lease without a write, while no other candidate exists. They are
/// most of what an idle server writes to its disk. Thread-safe.
/// </summary>
/// <remarks>
/// A candidate takes a Lease no earlier than one lease duration after it has read it. If nobody has read it, a renewal that is not stored
/// therefore protects the leader for as long as a stored one. Only a cluster's sole API server can know that. For watchers, which compare
/// renewTime with their clock, the stored duration also covers the skipped renewals.
/// </remarks>
/// <param name="address">This server's address among the registered API servers.</param>
internal sealed class LeaderRenewals(EtcdStorage storage, string address, TimeProvider time)
{
    // A leader reports itself unhealthy if its record stays unchanged for 20 s more than its lease duration.
    private const int SkippedSeconds = 25, DurationSecondsMin = 15;
    private const string Duration = "leaseDurationSeconds";

    /// <summary>Every renewal is stored for this long after a start, a read, or the sight of another API server.</summary>
    private static readonly TimeSpan ContestedFor = TimeSpan.FromMinutes(5);

    private readonly Lock _lock = new(); // guards the timestamps of the leases
    private readonly Dictionary<string, LeaseTimes> _leases = new(StringComparer.Ordinal)
    {
        ["kube-scheduler"] = new() { Contested = time.GetTimestamp() },
        ["kube-controller-manager"] = new() { Contested = time.GetTimestamp() },
    };

    /// <summary>Call it before a client's GET reads the object. A leader reads its Lease only after a failure.</summary>
    public void NoteRead(ResourceDefinition definition, string ns, string name)
    {
        if (Find(definition, ns, name) is { } lease)
        {
            Contest(lease);
        }
    }

    /// <summary>Returns the stored Lease if the update need not be written. Otherwise it may raise the update's duration.</summary>
    /// <param name="expected">The revision that the update replaces.</param>
    public async ValueTask<StoredObject?> CoalesceAsync(
        ResourceDefinition definition, string ns, string name, IndexedObject update, long expected, CancellationToken cancellation)
    {
        if (Find(definition, ns, name) is not { } lease || IsContested(lease))
        {
            return null;
        }

        StoredObject? stored = await storage.GetAsync(definition, ns, name, cancellation);
        long asked = update.As<LeaseView>().Spec.LeaseDurationSeconds;
        if (stored?.Revision != expected || asked is < DurationSecondsMin or > int.MaxValue - SkippedSeconds
            || !JsonNode.DeepEquals(WithoutTimes(stored.ToNode()), WithoutTimes(update.Root.ToNode()!))
            || !await IsOnlyServerAsync(cancellation))
        {
            Contest(lease);
            return null;
        }

        bool isExtended = stored.ToKubeObject().Spec.Long(Duration) == asked + SkippedSeconds;
        lock (_lock)
        {
            if (IsContested(lease))
            {
                return null;
            }

            // A write that failed has left the revision that it was to replace.
            if (isExtended && lease.Written is { } last && last.Replaced != expected
                && time.GetElapsedTime(last.At).TotalSeconds < SkippedSeconds)
            {
                return stored;
            }

            lease.Written = (time.GetTimestamp(), expected);
        }

        update.As<LeaseView>().Spec.LeaseDurationSeconds.Set(asked + SkippedSeconds);
        return null;
    }

    private static JsonNode WithoutTimes(JsonNode lease)
    {
        (lease["metadata"] as JsonObject)?.Remove("managedFields");
        (lease["metadata"] as JsonObject)?.Remove("resourceVersion");
        (lease["spec"] as JsonObject)?.Remove("renewTime");
        (lease["spec"] as JsonObject)?.Remove(Duration);
        return lease;
    }

    private LeaseTimes? Find(ResourceDefinition definition, string ns, string name) =>
        definition.StorageKey == "leases" && ns == "kube-system" ? _leases.GetValueOrDefault(name) : null;

    private void Contest(LeaseTimes lease)
    {
        lock (_lock)
        {
            lease.Contested = time.GetTimestamp();
        }
    }

    private bool IsContested(LeaseTimes lease)
    {
        lock (_lock)
        {
            return time.GetElapsedTime(lease.Contested) < ContestedFor;
        }
    }

    private async Task<bool> IsOnlyServerAsync(CancellationToken cancellation)
    {
        string folder = storage.Prefix + "masterleases/";
        try
        {
            EtcdRange servers = EtcdRange.Prefix(Encoding.UTF8.GetBytes(folder)) with { KeysOnly = true };
            return (await storage.Etcd.RangeAsync(servers, cancellation)).Entries is [var only] && only.KeyText() == folder + address;
        }
        catch (EtcdException e)
        {
            throw EtcdStorage.Translate(e);
        }
    }

    private sealed class LeaseTimes
    {
        public long Contested { get; set; }

        public (long At, long Replaced)? Written { get; set; }
    }
}

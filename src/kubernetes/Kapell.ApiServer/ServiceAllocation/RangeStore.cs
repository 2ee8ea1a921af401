using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.ApiServer.ServiceAllocation;

/// <summary>Why an address or port could not be allocated.</summary>
internal enum AllocationFault
{
    None,
    NotInRange,
    Taken,
    Full,
}

/// <summary>
/// Allocates addresses or ports of one range by compare-and-swap on its record in /registry/ranges, so that several API servers agree. A
/// crash can only leak an allocation, which the repair loop frees.
/// </summary>
internal sealed class RangeStore(AllocationRange range, IObjectStore store, ulong seed)
{
    private static readonly ResourceDefinition Records = new()
    {
        Group = "", Version = "v1", Kind = "RangeAllocation", Plural = "rangeallocations", Singular = "rangeallocation", Namespaced = false,
        SchemaName = "io.k8s.api.core.v1.RangeAllocation", StorageKey = "ranges",
    };

    private readonly Prng _random = new(seed);

    public AllocationRange Range => range;

    /// <summary>Allocates the given address or port.</summary>
    public async Task<AllocationFault> TakeAsync(string member, bool dryRun, CancellationToken cancellation)
    {
        int offset = range.OffsetOf(member);
        if (offset < 0)
        {
            return AllocationFault.NotInRange;
        }

        AllocationFault fault = AllocationFault.None;
        await ChangeAsync(bits =>
        {
            fault = AllocationRange.IsSet(bits, offset) ? AllocationFault.Taken : AllocationFault.None;
            return fault == AllocationFault.None && !dryRun ? AllocationRange.With(bits, offset, true) : null;
        }, cancellation);
        return fault;
    }

    /// <summary>Allocates any free address or port; null if the range is full.</summary>
    public async Task<string?> TakeAnyAsync(bool dryRun, CancellationToken cancellation)
    {
        int start = Draw();
        int chosen = -1;
        await ChangeAsync(bits =>
        {
            chosen = FirstFree(bits, start);
            return chosen >= 0 && !dryRun ? AllocationRange.With(bits, chosen, true) : null;
        }, cancellation);
        return chosen < 0 ? null : range.MemberAt(chosen);
    }

    public async Task GiveBackAsync(string member, CancellationToken cancellation)
    {
        int offset = range.OffsetOf(member);
        if (offset >= 0)
        {
            await ChangeAsync(bits => AllocationRange.IsSet(bits, offset) ? AllocationRange.With(bits, offset, false) : null, cancellation);
        }
    }

    /// <summary>The addresses or ports that are marked as allocated.</summary>
    public async Task<HashSet<string>> InUseAsync(CancellationToken cancellation)
    {
        HashSet<string> used = new(StringComparer.Ordinal);
        await ChangeAsync(bits =>
        {
            used.Clear();
            used.UnionWith(Enumerable.Range(0, range.Size).Where(i => AllocationRange.IsSet(bits, i)).Select(range.MemberAt));
            return null;
        }, cancellation);
        return used;
    }

    private int Draw()
    {
        lock (_random)
        {
            return range.StaticBand + (int)_random.NextBelow((ulong)(range.Size - range.StaticBand));
        }
    }

    /// <summary>
    /// The first free offset, or -1: searches the upper band from <paramref name="start"/> with wraparound, then the lower band.
    /// </summary>
    private int FirstFree(byte[] bits, int start)
    {
        int band = range.StaticBand;
        int upper = range.Size - band;
        for (int i = 0; i < upper; i++)
        {
            int offset = band + ((start - band + i) % upper);
            if (!AllocationRange.IsSet(bits, offset))
            {
                return offset;
            }
        }

        for (int offset = 0; offset < band; offset++)
        {
            if (!AllocationRange.IsSet(bits, offset))
            {
                return offset;
            }
        }

        return -1;
    }

    private async Task ChangeAsync(Func<byte[], byte[]?> change, CancellationToken cancellation)
    {
        ObjectKey key = new("", range.Name);
        while (true)
        {
            try
            {
                await store.UpdateAsync(Records, key, null, record => Apply(record, change), cancellation);
                return;
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                await CreateAsync(cancellation);
            }
        }
    }

    private JsonObject? Apply(JsonObject record, Func<byte[], byte[]?> change)
    {
        // If the configured range changed, the old bitmap is invalid; the repair loop rebuilds it from the services.
        bool same = record.Text("range") == range.Text;
        byte[] bits = same ? AllocationRange.BitsOf(record) : [];
        byte[]? changed = change(bits);
        if (changed is null)
        {
            return null;
        }

        range.Put(record, changed);
        return record;
    }

    private async Task CreateAsync(CancellationToken cancellation)
    {
        try
        {
            await store.CreateAsync(Records, range.NewRecord(), cancellation);
        }
        catch (StatusException e) when (e.IsAlreadyExists)
        {
            // A concurrent create by another API server is fine: the caller retries its update.
        }
    }
}

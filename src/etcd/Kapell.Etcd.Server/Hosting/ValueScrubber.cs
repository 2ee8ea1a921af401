using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Server.Comparison;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;

namespace Kapell.Etcd.Server.Hosting;

/// <summary>
/// Verifies all values in files once a day, because a start reads none, and whenever one turns out damaged. So damage shows, and is
/// repaired, while backups and other members still have the value.
/// </summary>
internal sealed class ValueScrubber(TimeProvider time)
{
    private const int KeysAtOnce = 256, BytesAtOnce = 1 << 20, Idleness = 50;
    private static readonly TimeSpan FirstAfter = TimeSpan.FromMinutes(1), Every = TimeSpan.FromDays(1);
    private static readonly TimeSpan PauseMin = TimeSpan.FromMilliseconds(100), RepairAgainAfter = TimeSpan.FromSeconds(5);

    private readonly DamageSignal _verify = new(time), _repair = new(time);

    /// <summary>Reports that a read has found new damage. Thread-safe.</summary>
    public void Wake()
    {
        _verify.Set();
        _repair.Set();
    }

    public async Task RepairAsync(ValueRepair repair, CancellationToken stopping)
    {
        while (true)
        {
            bool isIntact = await repair.TryRepairAsync(stopping);
            await _repair.WaitAsync(isIntact ? Timeout.InfiniteTimeSpan : RepairAgainAfter, stopping);
        }
    }

    public async Task VerifyAsync(SharedStore shared, CancellationToken stopping)
    {
        await _verify.WaitAsync(FirstAfter, stopping);
        while (true)
        {
            for (byte[]? next = []; next is not null && shared.Store.Values is not null;)
            {
                long began = time.GetTimestamp();
                next = VerifyFrom(shared, next, stopping);
                await Task.Delay(PauseMin + (time.GetElapsedTime(began) * Idleness), time, stopping);
            }

            await _verify.WaitAsync(Every, stopping);
        }
    }

    private static byte[]? VerifyFrom(SharedStore shared, byte[] start, CancellationToken stopping)
    {
        using DeferredReads reads = new();
        byte[]? next = shared.Reading(() => shared.Store.DeferFrom(start, KeysAtOnce, BytesAtOnce, reads));
        _ = reads.Verify(stopping);
        return next;
    }
}

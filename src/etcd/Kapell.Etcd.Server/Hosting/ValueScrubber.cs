using Kapell.Etcd.Replica.Host;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;

namespace Kapell.Etcd.Server.Hosting;

/// <summary>
/// Verifies all values in files once a day, because a start reads none. So damage shows while backups and other members still have the
/// value. The files report it themselves.
/// </summary>
internal sealed class ValueScrubber(SharedStore shared)
{
    private const int KeysAtOnce = 256, BytesAtOnce = 1 << 20, Idleness = 50;
    private static readonly TimeSpan FirstAfter = TimeSpan.FromMinutes(1), Every = TimeSpan.FromDays(1);
    private static readonly TimeSpan PauseMin = TimeSpan.FromMilliseconds(100);

    public async Task RunAsync(CancellationToken stopping)
    {
        await Task.Delay(FirstAfter, shared.Time, stopping);
        while (true)
        {
            for (byte[]? next = []; next is not null && shared.Store.Values is not null;)
            {
                long began = shared.Time.GetTimestamp();
                next = VerifyFrom(next, stopping);
                await Task.Delay(PauseMin + (shared.Time.GetElapsedTime(began) * Idleness), shared.Time, stopping);
            }

            await Task.Delay(Every, shared.Time, stopping);
        }
    }

    private byte[]? VerifyFrom(byte[] start, CancellationToken stopping)
    {
        using DeferredReads reads = new();
        byte[]? next = shared.Reading(() => shared.Store.DeferFrom(start, KeysAtOnce, BytesAtOnce, reads));
        _ = reads.Verify(stopping);
        return next;
    }
}

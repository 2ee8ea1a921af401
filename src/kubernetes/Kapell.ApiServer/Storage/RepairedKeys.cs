using System.Threading.Channels;
using Kapell.Client;
using Kapell.Etcd.Client;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Brings back the objects that a load has left out because their values were damaged. The store's repair causes no event, so each is
/// written again, unchanged, once it can be read. That reaches the caches and watchers of all servers.
/// </summary>
internal sealed class RepairedKeys(IEtcdClient etcd, TimeProvider time)
{
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(10);
    private readonly Channel<EtcdEntry> _found = Channel.CreateUnbounded<EtcdEntry>();
    private readonly Dictionary<string, EtcdEntry> _damaged = new(StringComparer.Ordinal); // used only by RunAsync

    public void AddDamaged(EtcdEntry entry) => _found.Writer.TryWrite(entry);

    public async Task RunAsync(CancellationToken stopping)
    {
        while (_damaged.Count > 0 || await _found.Reader.WaitToReadAsync(stopping))
        {
            await time.DelayAsync(Pause, stopping);
            while (_found.Reader.TryRead(out EtcdEntry entry))
            {
                _damaged[entry.KeyText()] = entry;
            }

            foreach ((string key, EtcdEntry entry) in _damaged.ToArray())
            {
                if (await TryRewriteAsync(entry, stopping))
                {
                    _damaged.Remove(key);
                }
            }
        }
    }

    /// <returns>False while the value is damaged, or the store is away.</returns>
    private async Task<bool> TryRewriteAsync(EtcdEntry damaged, CancellationToken stopping)
    {
        try
        {
            if ((await etcd.RangeAsync(new EtcdRange(damaged.Key), stopping)).Entries is [var intact])
            {
                EtcdCompare isUnchanged = new(EtcdCompareTarget.ModRevision, damaged.Key, damaged.ModRevision);
                await etcd.TxnAsync(new EtcdTxn([isUnchanged], [new EtcdPut(intact.Key, intact.Value, intact.Lease)], []), stopping);
            }

            return true;
        }
        catch (EtcdException)
        {
            return false; // The load has logged the damage, and the mirror logs an outage.
        }
    }
}

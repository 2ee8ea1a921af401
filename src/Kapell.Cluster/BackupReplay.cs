using System.Text;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Etcd.Client.Members;
using Kapell.Storage;

namespace Kapell.Cluster;

/// <summary>Applies the changes of a <see cref="BackupLog"/> to a snapshot, in a temporary etcd with its own CA.</summary>
internal static class BackupReplay
{
    private const string Name = "replay";
    private const int OperationsMax = 128; // --max-txn-ops
    private const int BytesMax = 1 << 20; // below --max-request-bytes

    /// <param name="snapshot">The snapshot file, which is replaced by one that includes the changes.</param>
    /// <param name="changes">See <see cref="BackupLogRecord.Changes"/>.</param>
    /// <param name="volumes">Null leaves the paths of volumes as they are.</param>
    /// <exception cref="UpException">The temporary store does not start, or refuses a change.</exception>
    public static async Task RunAsync(string snapshot, IReadOnlyDictionary<string, byte[]?> changes, TimeProvider time,
        VolumeRelocation? volumes = null)
    {
        if (changes.Count == 0 && volumes is not { MayMoveAny: true })
        {
            return;
        }

        ClusterLayout layout = new(snapshot + ".replay");
        FolderTree.Delete(layout.DataDir); // left by an interrupted restore

        try
        {
            MachineCheck.Prepare(layout);
            ClusterOptions options = ClusterOptions.OnLoopback(layout.DataDir, Name) with { Durable = false };
            new ClusterCertificates(options, layout, options.NodeIp, [], time).Ensure();
            ComponentPlan plan = new(options, layout, options.NodeIp, "", "");
            await StoreRestore.RunAsync(snapshot, layout.Etcd, Name, plan.PeerUrl);
            await using ComponentSupervisor parts = new(layout, options.LogLevel, time, TextWriter.Null);
            parts.Start("etcd", Components.Etcd, plan.Etcd);
            StoreMembers members = new(layout, options.EtcdPort, time);
            while (await members.OwnStatusAsync(CancellationToken.None) is not { Leader: not 0 })
            {
                parts.ThrowIfEnded();
                await Task.Delay(ApiServerWait.LookEvery(options), time);
            }

            EtcdClientOptions store = members.Options([plan.ClientUrl]) with { CallTimeout = options.ReadyTimeout };
            await WriteAsync(store, changes, time);
            if ((volumes is null ? 0 : await MoveAsync(store, volumes, time)) + changes.Count > 0)
            {
                await StoreSnapshot.SaveAsync(store, snapshot, CancellationToken.None);
            }
        }
        catch (EtcdException e)
        {
            throw new UpException($"the log of the backup cannot be replayed: {e.Message}", "without --at the backup alone is restored");
        }
        finally
        {
            FolderTree.Delete(layout.DataDir);
        }
    }

    private static async Task<int> MoveAsync(EtcdClientOptions options, VolumeRelocation volumes, TimeProvider time)
    {
        await using EtcdClient store = new(options, time);
        Dictionary<string, byte[]?> moved = new(StringComparer.Ordinal);
        foreach (EtcdEntry entry in await store.GetPrefixAsync(VolumeRelocation.Prefix))
        {
            if (volumes.Move(entry.Value.Span) is { } value)
            {
                moved[entry.KeyText()] = value;
            }
        }

        await WriteAsync(options, moved, time);
        return moved.Count;
    }

    private static async Task WriteAsync(EtcdClientOptions options, IReadOnlyDictionary<string, byte[]?> changes, TimeProvider time)
    {
        await using EtcdClient store = new(options, time);
        List<EtcdOp> batch = [];
        int bytes = 0;
        foreach ((string name, byte[]? value) in changes)
        {
            byte[] key = Encoding.Latin1.GetBytes(name);
            int size = key.Length + (value?.Length ?? 0);
            if (batch.Count == OperationsMax || (batch.Count > 0 && bytes + size > BytesMax))
            {
                await store.TxnAsync(new EtcdTxn([], batch, []), CancellationToken.None);
                (batch, bytes) = ([], 0);
            }

            batch.Add(value is null ? new EtcdDelete(key) : new EtcdPut(key, value));
            bytes += size;
        }

        await store.TxnAsync(new EtcdTxn([], batch, []), CancellationToken.None);
    }
}

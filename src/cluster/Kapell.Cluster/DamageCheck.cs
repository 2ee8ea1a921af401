using System.Text;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restoring;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using StatusResponse = Kapell.Etcd.Protocol.StatusResponse;

namespace Kapell.Cluster;

/// <summary>
/// Writes back the objects that no member of the store has any more, from the API server's cache or from a backup, and reports the damage
/// that remains.
/// </summary>
internal sealed class DamageCheck(MachineRole role)
{
    /// <summary>The writes, by key and revision, that none of <see cref="_searched"/> has.</summary>
    private readonly HashSet<(string Key, long Revision)> _unsaved = [];
    private readonly SemaphoreSlim _turn = new(1);
    private string[] _searched = [];
    private bool _hadLostKeys;

    /// <exception cref="UpException">Damage remains.</exception>
    public async Task RunAsync(CancellationToken stopping)
    {
        if (await RepairAsync(stopping) is { } damage)
        {
            throw damage;
        }
    }

    /// <summary>True if the store reports any error, also damage that it is still trying to repair.</summary>
    public async Task<bool> IsSuspectedAsync(CancellationToken stopping) => (await StatusAsync(stopping)).Errors.Count > 0;

    /// <summary>
    /// Repairs what may hold up a start. If damage remains, the start goes on waiting, because a person needs the API to remove it.
    /// </summary>
    public async Task<bool> HoldsUpStartAsync(CancellationToken stopping)
    {
        if (await RepairAsync(stopping) is not { } damage)
        {
            File.Delete(role.Layout.WaitingFile);
            return false;
        }

        role.ShowWait(damage.Why, damage.NextStep);
        return true;
    }

    /// <returns>The damage that remains.</returns>
    private async Task<UpException?> RepairAsync(CancellationToken stopping)
    {
        // A hosted cluster's duty runs beside its start.
        await _turn.WaitAsync(stopping);
        try
        {
            return await RepairAloneAsync(stopping);
        }
        finally
        {
            _turn.Release();
        }
    }

    private async Task<UpException?> RepairAloneAsync(CancellationToken stopping)
    {
        StatusResponse status = await StatusAsync(stopping);
        HashSet<string> tried = [];
        IReadOnlyList<BackupResource>? resources = null;
        UpException? postponed = null;
        using SavedValues saved = new(role.Layout, role.Parts.Say);

        // A status names a limited number of keys, so each repair may reveal another.
        while (StoreDamage.LostKeys(status).FirstOrDefault(tried.Add) is { } key)
        {
            _hadLostKeys = true;
            resources ??= await role.Api.UseAsync(api => DiscoverAsync(api, stopping));
            bool isRepaired = await role.Api.UseAsync(api => TryFromCacheAsync(api, resources, StoreKey.Parse(key), stopping));
            try
            {
                isRepaired = isRepaired || await role.Store.UseAsync(s => TryFromBackupAsync(s, saved, key, status.DbSize, stopping));
            }
            catch (UpException e)
            {
                postponed ??= new UpException(
                    $"{StoreKey.Parse(key)} is damaged on this server's disk (see dmesg). A backup may have it, but {e.Why}", e.NextStep);
            }

            if (isRepaired)
            {
                role.Parts.Say(VisibleText.Line($"{StoreKey.Parse(key)} was damaged on the disk (see dmesg), and is written again"));
            }

            status = isRepaired ? await StatusAsync(stopping) : status;
        }

        if (_hadLostKeys && !StoreDamage.LostKeys(status).Any())
        {
            await role.Store.UseAsync(store => ForgetHistoryAsync(store, status.Header.Revision, stopping));
            _hadLostKeys = false;
        }

        // No deletion is advised while a backup has not been searched.
        return postponed ?? StoreDamage.Explain(status, role.Options.NodeName, role.Layout, role.Options.SecurePort);
    }

    /// <returns>No resource while the API server does not answer. The backups need none.</returns>
    private static async Task<IReadOnlyList<BackupResource>> DiscoverAsync(KubeClient api, CancellationToken stopping)
    {
        try
        {
            return await BackupObjects.DiscoverAsync(api, stopping);
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return [];
        }
    }

    /// <summary>Reads the object. The API server then writes it again, if it has it in its cache.</summary>
    private static async Task<bool> TryFromCacheAsync(
        KubeClient api, IReadOnlyList<BackupResource> resources, StoreKey key, CancellationToken stopping)
    {
        try
        {
            return resources.FirstOrDefault(r => r.IsCalled(key.Kind ?? "/")) is { } resource
                && await BackupObjects.FindAsync(api, resource.Id, new ObjectKey(key.Namespace ?? "", key.Name), stopping) is not null;
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return false; // The store's status still names the key.
        }
    }

    /// <exception cref="UpException">A backup that may have the value cannot be searched now.</exception>
    private async Task<bool> TryFromBackupAsync(
        EtcdClient store, SavedValues saved, string name, long storeBytes, CancellationToken stopping)
    {
        string[] backups = [.. ClusterBackup.List(role.Layout.Backups).Select(static file => file.Name)];
        if (!backups.SequenceEqual(_searched))
        {
            _searched = backups;
            _unsaved.Clear();
        }

        byte[] key = Encoding.UTF8.GetBytes(name);
        if ((await store.RangeAsync(new EtcdRange(key) { KeysOnly = true }, stopping)).Entries is not [var lost]
            || _unsaved.Contains((name, lost.ModRevision)))
        {
            return false;
        }

        if (await Task.Run(() => saved.Find(key, lost.ModRevision, storeBytes), stopping) is not { } value)
        {
            _unsaved.Add((name, lost.ModRevision));
            return false;
        }

        EtcdCompare isUnchanged = new(EtcdCompareTarget.ModRevision, key, lost.ModRevision);
        return (await store.TxnAsync(new EtcdTxn([isUnchanged], [new EtcdPut(key, value, lost.Lease)], []), stopping)).Succeeded;
    }

    /// <summary>Compacts the store, which stays unhealthy for as long as its history has a damaged value.</summary>
    private static async Task<bool> ForgetHistoryAsync(EtcdClient store, long revision, CancellationToken stopping)
    {
        try
        {
            await store.CompactAsync(revision, stopping);
            return true;
        }
        catch (EtcdException e) when (e.Kind == EtcdErrorKind.Compacted)
        {
            return false;
        }
    }

    private Task<StatusResponse> StatusAsync(CancellationToken stopping) =>
        role.Store.UseAsync(client => StoreMembers.StatusAsync(client, stopping));
}

using System.Security.Cryptography;
using System.Text.Json;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Kapell.Storage;
using Microsoft.Extensions.Logging.Abstractions;

namespace Kapell.Cluster;

/// <summary>
/// Recovers a cluster on one server after etcd has lost its quorum. This server's data seeds a new etcd cluster in a new epoch; the old
/// data folder is kept. Servers that turn out to be alive notice the newer epoch and rejoin.
/// </summary>
/// <param name="peerUrl">The peer URL of the new member.</param>
internal sealed class Recovery(ClusterLayout layout, ClusterOptions options, string peerUrl, TimeProvider time)
{
    private static readonly TimeSpan StartMax = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(100);
    private readonly StoreMembers _members = new(layout, options.EtcdPort, time);

    /// <summary>Finds the servers that a recovery would give up. Throws if etcd still has a leader.</summary>
    /// <exception cref="UpException">The cluster needs no recovery, or this is not a server's data folder.</exception>
    public async Task<RecoveryChoice> LostAsync(CancellationToken stopping)
    {
        if (!Directory.Exists(layout.Etcd))
        {
            throw new UpException($"{layout.DataDir} holds no server",
                "run it on a server that is left, or name its folder with --data-dir");
        }

        IReadOnlyList<(string Url, string Name, EtcdStatus? Status)> all = await _members.AskAllAsync(stopping);
        if (all.FirstOrDefault(static m => m.Status is { Leader: not 0 }) is { Status: not null } lives)
        {
            throw new UpException($"the cluster needs no recovery: the store on {lives.Name} has a leader",
                "kapell up brings this server back; kapell status shows the others");
        }

        string own = OwnUrl;
        return RecoveryChoice.Of(
            [.. all.Where(m => m.Url != own).Select(static m => (m.Name.Length > 0 ? m.Name : m.Url, m.Status is not null))]);
    }

    /// <summary>A sentence that says which writes a recovery on this server would lose.</summary>
    public async Task<string> MissingAsync(CancellationToken stopping) =>
        Missing(await LastWriteAsync($"https://127.0.0.1:{options.EtcdPort}", stopping));

    /// <summary>Performs the recovery. Kapell must not be running on this folder.</summary>
    /// <returns>A report for the user: the new epoch, and which writes are lost.</returns>
    /// <exception cref="UpException">Another reachable server has newer data.</exception>
    public async Task<string> RunAsync(CancellationToken stopping)
    {
        string snapshot = layout.Etcd + ".recovery", fresh = layout.Etcd + ".new";
        (EtcdStatus own, DateTimeOffset? lastWrite) = await SaveAsync(snapshot, stopping);
        string ownUrl = OwnUrl;
        foreach ((string url, string name, EtcdStatus? other) in await _members.AskAllAsync(stopping))
        {
            if (url != ownUrl && other is not null && (other.Revision > own.Revision || other.LogIndex > own.LogIndex))
            {
                File.Delete(snapshot);
                throw new UpException($"the store on {name} is newer (revision {other.Revision}, here {own.Revision})",
                    $"run kapell recover on {name}; then kapell up here, and this server joins it");
            }
        }

        FolderTree.Delete(fresh);
        await StoreRestore.RunAsync(snapshot, fresh, options.NodeName, peerUrl);
        string former = $"{layout.Etcd}.epoch-{new EpochFile(layout).Read().Number}";
        // An interrupted recovery may have used the name. Add a timestamp, because old data is never deleted.
        former += Directory.Exists(former) ? $".{time.GetUtcNow().UtcDateTime:yyyyMMdd'T'HHmmss}" : "";
        DurableFile.Rename(layout.Etcd, former);
        DurableFile.Rename(fresh, layout.Etcd);
        ClusterEpoch next = StoreRestore.BeginEpoch(layout, isRestore: false);
        new MemberFiles(layout).ForgetOthers();
        File.Delete(snapshot);
        return $"epoch {next} begins at revision {own.Revision}. {Missing(lastWrite)}. The former store is in {former}";
    }

    private string OwnUrl => $"https://{new Uri(peerUrl).Host}:{options.EtcdPort}";

    private string Missing(DateTimeOffset? lastWrite) => lastWrite is not { } at ? "Writes that only the lost servers had are missing"
        : $"This server's store ends at {at.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z, {(time.GetUtcNow() - at).TotalSeconds:0} s ago: "
            + "whatever the lost servers accepted after that is missing";

    /// <summary>The time of a member's last write, to two seconds: the scheduler and the controllers renew their leases so often.</summary>
    /// <returns>Null when the member does not answer, or has no such lease.</returns>
    private async Task<DateTimeOffset?> LastWriteAsync(string url, CancellationToken stopping)
    {
        await using EtcdClient store = new(_members.Options([url]), time);
        try
        {
            EtcdRange leases = EtcdRange.Prefix("/registry/leases/kube-system/"u8.ToArray()) with { Serializable = true };
            return (await store.RangeAsync(leases, stopping)).Entries.Max(static e =>
                JsonElement.Parse(e.Value.Span).Get("spec").Get("renewTime") is { ValueKind: JsonValueKind.String } at
                    ? at.GetDateTimeOffset() : (DateTimeOffset?)null);
        }
        catch (Exception e) when (e is EtcdException or JsonException or FormatException)
        {
            return null;
        }
    }

    /// <summary>Takes a snapshot by running this server's etcd member briefly, isolated on ephemeral ports.</summary>
    private async Task<(EtcdStatus Status, DateTimeOffset? LastWrite)> SaveAsync(string snapshot, CancellationToken stopping)
    {
        int client = MachineCheck.FreePort(0), peer = MachineCheck.FreePort(0);
        string url = $"https://127.0.0.1:{client}", peers = $"http://127.0.0.1:{peer}";
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        StringWriter said = new();
        string Pki(string name) => layout.PkiFile(name);
        Task<int> member = Task.Run(() => Components.Etcd(
        [
            $"--name={options.NodeName}", $"--data-dir={layout.Etcd}", $"--listen-client-urls={url}", $"--advertise-client-urls={url}",
            $"--listen-peer-urls={peers}",
            $"--initial-advertise-peer-urls={peers}", $"--initial-cluster={options.NodeName}={peers}", "--client-cert-auth",
            $"--trusted-ca-file={Pki("etcd-ca.crt")}",
            // Only the client port gets a certificate: without one for peers, the other members reject this one.
            $"--cert-file={Pki("etcd-server.crt")}", $"--key-file={Pki("etcd-server.key")}",
        ], time, BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(8)), NullLoggerFactory.Instance, TextWriter.Synchronized(said),
        ending.Token), CancellationToken.None);
        try
        {
            long began = time.GetTimestamp();
            while (true)
            {
                if (member.IsCompleted || time.GetElapsedTime(began) > StartMax)
                {
                    throw new UpException($"this server's store does not start: {said.ToString().Trim()}",
                        $"see {layout.Logs}; kapell restore takes the newest backup instead");
                }

                if (await EtcdStatus.ReadAsync(_members.Options([url]), time, stopping) is { } status)
                {
                    await Etcd.Client.Members.StoreSnapshot.SaveAsync(_members.Options([url]), snapshot, stopping);
                    return (status, await LastWriteAsync(url, stopping));
                }

                await time.DelayAsync(LookEvery, stopping);
            }
        }
        finally
        {
            await ending.CancelAsync();
            await ((Task)member).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }
}

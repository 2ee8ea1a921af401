using System.Security.Cryptography;
using System.Text.Json;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;
using Kapell.Storage.Wal;
using Microsoft.Extensions.Logging.Abstractions;

namespace Kapell.Cluster;

/// <summary>Performs the steps of a <see cref="Recovery"/> that read this server's store.</summary>
internal sealed class StoreRecovery(ClusterLayout layout, ClusterOptions options, TimeProvider time)
{
    private readonly StoreMembers _members = new(layout, options.EtcdPort, time);

    /// <summary>Lets a stopped store start although its log is damaged. A member with peers must never do so.</summary>
    public static void GiveUpLastWrites(ClusterLayout layout)
    {
        string log = Path.Combine(layout.Etcd, "member", "wal");
        if (!Directory.Exists(log))
        {
            throw new UpException($"{layout.DataDir} holds no store's log", "name the server's folder with --data-dir");
        }

        using InstanceLock stopped = InstanceLock.Take(layout);
        FileDisk disk = new();
        ulong covered = CheckpointFile.Tags(disk, Path.Combine(layout.Etcd, "member", "snap")).DefaultIfEmpty().Max();
        new WalSalvage(disk, log, aside: layout.LogAsFound).Run(covered);
    }

    /// <returns>Null if the server runs but its member does not answer.</returns>
    public Task<StoreContent?> InspectAsync(bool isRunning, CancellationToken stopping) =>
        isRunning ? ReadAsync(_members.LocalUrl, stopping) : ReadStoppedAsync(null, stopping);

    /// <summary>Copies the stopped store's data into a new store with one member.</summary>
    public async Task<StoreContent?> BuildAsync(string peerUrl, CancellationToken stopping)
    {
        string snapshot = layout.Etcd + ".recovery";
        try
        {
            StoreContent? content = await ReadStoppedAsync(snapshot, stopping);
            FolderTree.Delete(layout.NextEtcd); // left by an interrupted recovery
            await StoreRestore.RunAsync(snapshot, layout.NextEtcd, options.NodeName, peerUrl);
            return content;
        }
        finally
        {
            File.Delete(snapshot);
        }
    }

    private async Task<StoreContent?> ReadAsync(string url, CancellationToken stopping)
    {
        if (await _members.AskAsync(new KnownServer(url, options.NodeName), stopping) is not { } answer)
        {
            return null;
        }

        // The scheduler and the controllers renew their leases every two seconds, which dates the last write.
        await using EtcdClient store = new(_members.Options([url]), time);
        try
        {
            EtcdRange leases = EtcdRange.Prefix("/registry/leases/kube-system/"u8.ToArray()) with { Serializable = true };
            return new StoreContent(answer, (await store.RangeAsync(leases, stopping)).Entries.Max(static e =>
                JsonElement.Parse(e.Value.Span).Get("spec").Get("renewTime") is { ValueKind: JsonValueKind.String } at
                    ? at.GetDateTimeOffset() : (DateTimeOffset?)null));
        }
        catch (Exception e) when (e is EtcdException or JsonException or FormatException)
        {
            return new StoreContent(answer, null);
        }
    }

    /// <summary>Runs this server's etcd member briefly, isolated on ephemeral ports.</summary>
    /// <param name="snapshot">The file for a snapshot; null for none.</param>
    private async Task<StoreContent?> ReadStoppedAsync(string? snapshot, CancellationToken stopping)
    {
        string url = $"https://127.0.0.1:{MachineCheck.FreePort(0)}", peers = $"http://127.0.0.1:{MachineCheck.FreePort(0)}";
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        StringWriter said = new();
        Task<int> member = Task.Run(() => Components.Etcd(
        [
            $"--name={options.NodeName}", $"--data-dir={layout.Etcd}", $"--listen-client-urls={url}", $"--advertise-client-urls={url}",
            $"--listen-peer-urls={peers}", $"--initial-advertise-peer-urls={peers}", $"--initial-cluster={options.NodeName}={peers}",
            // Only the client port gets a certificate: without one for peers, the other members reject this one.
            "--client-cert-auth", $"--trusted-ca-file={layout.PkiFile("etcd-ca.crt")}",
            $"--cert-file={layout.PkiFile("etcd-server.crt")}", $"--key-file={layout.PkiFile("etcd-server.key")}",
        ], time, BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(8)), NullLoggerFactory.Instance, TextWriter.Synchronized(said),
        ending.Token), CancellationToken.None);
        try
        {
            const string Failure = "this server's store does not start";
            string next = $"see {layout.Logs}; kapell restore takes the newest backup instead";
            StoreContent? content = null;
            await new Polling(time, StartLimit.Of(options)).UntilAsync(Failure, next, async () =>
                member.IsCompleted ? throw new UpException($"{Failure}: {said.ToString().Trim()}", next)
                : (content = await ReadAsync(url, stopping)) is null ? "" : null, stopping);
            if (snapshot is not null)
            {
                await Etcd.Client.Members.StoreSnapshot.SaveAsync(_members.Options([url]), snapshot, stopping);
            }

            return content;
        }
        finally
        {
            await ending.CancelAsync();
            await ((Task)member).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }
}

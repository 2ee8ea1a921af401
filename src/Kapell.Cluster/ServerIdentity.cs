using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Grpc.Core;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Storage;

namespace Kapell.Cluster;

/// <summary>
/// Checks that this server may run the etcd member on its disk. It may not if the cluster was recovered without it (a newer epoch), if the
/// disk is a stale copy, or if the same member runs elsewhere. <see cref="StartMarks"/> detect the last two cases.
/// </summary>
internal sealed class ServerIdentity(ClusterLayout layout, ClusterOptions options, TimeProvider time)
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(500);
    private readonly StoreMembers _members = new(layout, options.EtcdPort, time);
    private readonly MemberFiles _files = new(layout);

    private ulong _claimedTerm;

    private ReadOnlyMemory<byte> StartKey => Encoding.UTF8.GetBytes(StartMarks.Prefix + options.NodeName);

    /// <summary>The <see cref="StartMarks"/> of this disk, the latest first.</summary>
    private string StartsFile => layout.ConfFile(StartMarks.FileName);

    /// <summary>Checks the disk before etcd starts, and rejoins as a new member if its data is stale.</summary>
    /// <returns>A message for the user; null if nothing was done.</returns>
    /// <exception cref="UpException">This machine must not run the server.</exception>
    public async Task<string?> PrepareAsync(ComponentPlan plan, CancellationToken stopping)
    {
        if (File.Exists(layout.UnfinishedRestore))
        {
            throw new UpException($"a restore into {layout.DataDir} has not finished",
                "run the same kapell restore again. For a new cluster, choose an empty --data-dir");
        }

        if (!Directory.Exists(layout.Etcd))
        {
            return _files.Seed is not null || MachineMark.Of(layout, options.Durable) is not { Text: { } was } mark ? null
                : throw new UpException(
                    $"this machine was a server of a cluster ({was}), and {layout.DataDir} is empty",
                    "is its disk mounted? If it is lost: kapell invite --control-plane, on another server, prints the command that brings "
                        + $"this one back. For a new cluster: rm {mark.File}");
        }

        if (!File.Exists(StartsFile) && new EpochFile(layout).Read().IsRestored)
        {
            await new RestoreGuard(layout, time).BeforeFirstStartAsync(stopping);
        }

        if (_files.Known.Count < 2)
        {
            return null;
        }

        string[] places = [.. _files.KnownServers.Where(s => s.Name == options.NodeName).Select(static s => s.Url),
            .. await _members.UrlsOfAsync(options.NodeName, stopping)];
        if (await _members.FirstAliveAsync(places.Distinct().Where(u => u != plan.ClientUrl), stopping) is { } former)
        {
            throw new UpException($"server {options.NodeName} runs at {new Uri(former).Host}, and this disk is a copy of its own",
                "stop it there, or make this machine another server: kapell invite --control-plane, with another --node-name and an empty "
                    + "--data-dir");
        }

        if (await _members.NewerEpochAsync(plan.ClientUrl, stopping) is (ClusterEpoch newer, string[] recovered))
        {
            string aside = await JoinAgainAsync(plan.PeerUrl, recovered, stopping);
            new EpochFile(layout).Write(newer);
            return $"the cluster was recovered without this server (epoch {newer}): it joins again. Its former store is in {aside}";
        }

        string? stored = await _members.ReadFromOthersAsync(StartKey, plan.ClientUrl, stopping);
        if (StartMarks.IsOlderCopy(stored, Starts()))
        {
            return $"the disk is an older copy: this server was started since ({stored}). It joins again. Its former store is in "
                + $"{await JoinAgainAsync(plan.PeerUrl, _files.Known, stopping)}";
        }

        return await _members.ApartAsync(stopping) is [var (name, epoch), ..] ? ApartNotice(layout, name, epoch) : null;
    }

    /// <summary>Says that another server runs a second cluster, and how to end that.</summary>
    public static string ApartNotice(ClusterLayout layout, string name, ClusterEpoch there)
    {
        ClusterEpoch own = new EpochFile(layout).Read();
        string how = own.IsOfLine(there) ? "was recovered too, apart from this server" : "and this server are separated by a restore";
        return $"{name} {how}: two clusters go on (epoch {there} there, {own} here)\n  next: decide which one stays. On each server of "
            + $"the other one: kapell down, move {layout.Etcd} away, and join with an invitation";
    }

    /// <summary>
    /// True if etcd exited because its Raft log lacks acknowledged entries, so the disk was restored from an older copy. The text comes
    /// from RaftLog in Kapell.Raft.
    /// </summary>
    public static bool IsOlderCopy(UpException e) => e.Why.Contains("it has lost acknowledged entries", StringComparison.Ordinal);

    /// <summary>Rejoins as a new etcd member. The local member must be stopped.</summary>
    public async Task<string> ReplaceOlderCopyAsync(ComponentPlan plan, CancellationToken stopping) =>
        $"the disk is an older copy, which lacks acknowledged writes: this server joins again. Its former store is in "
            + $"{await JoinAgainAsync(plan.PeerUrl, _files.Known, stopping)}";

    /// <summary>Writes a new start mark to the disk and to etcd, which makes all other copies of this disk stale.</summary>
    /// <exception cref="EtcdException">The store has no majority.</exception>
    public async Task ClaimAsync(string address, CancellationToken stopping)
    {
        ulong term = await _members.OwnStatusAsync(stopping) is { } own ? own.Term : 0;
        await _members.MarkEpochAsync(stopping);
        string now = string.Create(CultureInfo.InvariantCulture,
            $"{RandomNumberGenerator.GetHexString(8, lowercase: true)} at {address}, {time.GetUtcNow().UtcDateTime:yyyy-MM-dd HH:mm:ss}Z");
        // Write the disk first: with the mark only in etcd, a crash here would make this disk look like a stale copy.
        PrivateFile.WritePublic(StartsFile,
            Encoding.UTF8.GetBytes(string.Concat(StartMarks.With(now, Starts()).Select(static m => m + "\n"))));
        await _members.WriteAsync(StartKey, now, stopping);
        _claimedTerm = term;
    }

    /// <summary>Checks a running server for a newer epoch or a newer copy of its disk, and draws a start mark in each new term.</summary>
    /// <returns>True if the cluster was recovered elsewhere. The caller must stop etcd and call <see cref="PrepareAsync"/>.</returns>
    /// <exception cref="UpException">A copy of this disk was started later.</exception>
    public async Task<bool> IsOutdatedAsync(ComponentPlan plan, CancellationToken stopping)
    {
        if (_files.Known.Count < 2)
        {
            return false;
        }

        if (await _members.ReadFromOthersAsync(StartKey, plan.ClientUrl, stopping) is { } stored
            && StartMarks.IsOlderCopy(stored, Starts()))
        {
            throw new UpException($"a copy of this server's disk was started later ({stored}), so this one stops",
                "make this machine another server: kapell invite --control-plane, with another --node-name and an empty --data-dir");
        }

        if (await _members.NewerEpochAsync(plan.ClientUrl, stopping) is not null)
        {
            return true;
        }

        if (await _members.OwnStatusAsync(stopping) is { Leader: not 0 } own && own.Term != _claimedTerm)
        {
            try
            {
                await ClaimAsync(plan.NodeAddress, stopping);
            }
            catch (EtcdException)
            {
                // The write needs a quorum, without which no election succeeds either. The next check retries.
            }
        }

        return false;
    }

    private string[] Starts() => File.Exists(StartsFile) ? [.. File.ReadAllLines(StartsFile).Where(static l => l.Length > 0)] : [];

    /// <summary>Joins etcd as a new member, and renames the old member's folder.</summary>
    /// <returns>The new path of the old folder.</returns>
    private async Task<string> JoinAgainAsync(string peerUrl, IReadOnlyList<string> through, CancellationToken stopping)
    {
        for (long began = time.GetTimestamp(); ;)
        {
            try
            {
                await _members.JoinAsync(options.NodeName, peerUrl, through, stopping);
                break;
            }
            catch (RpcException e) when (time.GetElapsedTime(began) > options.ReadyTimeout)
            {
                throw new UpException($"this server's store is outdated, and the other servers do not let it rejoin: {e.Status.Detail}",
                    "kapell status, on another server, shows their health");
            }
            catch (RpcException) when (!stopping.IsCancellationRequested)
            {
                // Adding a member needs a quorum. This server must not run on its stale data, so it keeps retrying.
            }

            await time.DelayAsync(LookEvery, stopping);
        }

        string aside = $"{layout.Etcd}.{time.GetUtcNow().UtcDateTime:yyyyMMdd'T'HHmmss}";
        DurableFile.Rename(layout.Etcd, aside);
        return aside;
    }
}

using System.Text;
using Grpc.Core;
using Kapell.Cluster.DataFolder;
using Kapell.Etcd.Client;
using Kapell.Etcd.Client.Members;
using Kapell.Etcd.Protocol;
using EtcdEntry = Kapell.Etcd.Client.EtcdEntry;

namespace Kapell.Cluster.Servers;

/// <summary>
/// Reads and changes the etcd membership, including this server's own member. etcd itself decides which members vote
/// (<c>--keep-voters</c>).
/// </summary>
/// <param name="port">The store's client port on this machine.</param>
internal sealed class StoreMembers(ClusterLayout layout, int port, TimeProvider time)
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);
    private readonly MemberFiles _files = new(layout);
    private readonly string _local = $"https://127.0.0.1:{port}";

    /// <summary>See <see cref="MemberFiles.Known"/>.</summary>
    public IReadOnlyList<string> Known => _files.Known;

    /// <summary>Reads the status of each known member; null for unreachable ones. Needs no quorum.</summary>
    public async Task<IReadOnlyList<(string Url, string Name, EtcdStatus? Status)>> AskAllAsync(CancellationToken stopping) =>
        await Task.WhenAll(_files.KnownServers.Select(
            async s => (s.Url, s.Name, await EtcdStatus.ReadAsync(Options([s.Url]), time, stopping))));

    /// <summary>
    /// Reports the servers from the member list. Without a quorum the saved list is used, and unreachable members are assumed to vote.
    /// </summary>
    public async Task<ServerReport> ReportAsync(CancellationToken stopping)
    {
        Task<IReadOnlyList<(string Url, string Name, EtcdStatus? Status)>> asked = AskAllAsync(stopping);
        using ClusterAccess store = new(Options([.. Known, _local]), time);
        try
        {
            IReadOnlyList<Member> members = await store.MembersAsync(stopping);
            // Match by member id: a server that was recovered separately answers at the same address for another etcd cluster.
            return ServerReport.Of([.. members.Select(static m => (m.Name, m.IsLearner, m.ClientURLs.FirstOrDefault() ?? ""))],
                [.. (await asked).Where(a => members.Any(m => m.ID == a.Status?.Member))]);
        }
        catch (RpcException) when (!stopping.IsCancellationRequested)
        {
            return ServerReport.Of([.. (await asked).Select(static a => (a.Name, a.Status is { IsLearner: true }, a.Url))], await asked);
        }
    }

    public Task<EtcdStatus?> OwnStatusAsync(CancellationToken stopping) => EtcdStatus.ReadAsync(Options([_local]), time, stopping);

    /// <summary>Updates this member's peer URL in the member list, and saves the other members' addresses.</summary>
    /// <param name="peerUrl">This member's current peer URL.</param>
    /// <returns>False until etcd has a quorum.</returns>
    public async Task<bool> AnnounceAsync(string peerUrl, CancellationToken stopping)
    {
        try
        {
            if (await OwnStatusAsync(stopping) is not { } own)
            {
                return false;
            }

            // Try the other members first: until they know the new address, the local member is cut off from them.
            using ClusterAccess store = new(Options([.. Known, _local]), time);
            IReadOnlyList<Member> members = await store.MembersAsync(stopping);
            Member? self = members.FirstOrDefault(m => m.ID == own.Member);
            if (self is null)
            {
                return false; // the answer came from the etcd of another epoch
            }

            if (!(self.PeerURLs.Count == 1 && self.PeerURLs[0] == peerUrl))
            {
                await store.UpdateAsync(own.Member, [peerUrl], stopping);
            }

            Remember(members);
            return true;
        }
        catch (RpcException) when (!stopping.IsCancellationRequested)
        {
            return false;
        }
    }

    /// <summary>Removes a server's member from etcd.</summary>
    /// <returns>False when no member has this name.</returns>
    /// <exception cref="RpcException">etcd has no quorum, or would lose it by the removal.</exception>
    public async Task<bool> RemoveAsync(string name, CancellationToken stopping)
    {
        using ClusterAccess store = new(Options([_local, .. Known]), time);
        if ((await store.MembersAsync(stopping)).FirstOrDefault(m => m.Name == name) is not { } member)
        {
            return false;
        }

        await store.RemoveAsync(member.ID, stopping);
        return true;
    }

    /// <summary>The client URLs of the members with a given name; empty without a quorum.</summary>
    public async Task<IReadOnlyList<string>> UrlsOfAsync(string name, CancellationToken stopping)
    {
        using ClusterAccess store = new(Options(Known), time);
        try
        {
            return [.. (await store.MembersAsync(stopping)).Where(m => m.Name == name).SelectMany(static m => m.ClientURLs)];
        }
        catch (RpcException) when (!stopping.IsCancellationRequested)
        {
            return [];
        }
    }

    public async Task<string?> FirstAliveAsync(IEnumerable<string> urls, CancellationToken stopping)
    {
        (string Url, EtcdStatus? Status)[] asked =
            await Task.WhenAll(urls.Select(async u => (u, await EtcdStatus.ReadAsync(Options([u]), time, stopping))));
        return asked.Where(static a => a.Status is not null).Select(static a => a.Url).FirstOrDefault();
    }

    /// <summary>True when the other members answer, and none of them knows a member at this address.</summary>
    public async Task<bool> IsRemovedAsync(string peerUrl, CancellationToken stopping)
    {
        using ClusterAccess store = new(Options([.. Known.DefaultIfEmpty(_local)]), time);
        try
        {
            return !(await store.MembersAsync(stopping)).Any(m => m.PeerURLs.Contains(peerUrl));
        }
        catch (RpcException) when (!stopping.IsCancellationRequested)
        {
            return false;
        }
    }

    /// <summary>
    /// Adds this machine as a learner, and removes its stale members: one with its peer URL, or an unreachable one with its name.
    /// </summary>
    /// <param name="through">Client URLs of the etcd cluster to join.</param>
    /// <exception cref="RpcException">etcd refuses the change, or has no quorum.</exception>
    public async Task JoinAsync(string name, string peerUrl, IReadOnlyList<string> through, CancellationToken stopping)
    {
        using ClusterAccess store = new(Options(through), time);
        IReadOnlyList<Member> members = await store.MembersAsync(stopping);
        Member? atAddress = members.FirstOrDefault(m => m.PeerURLs.Contains(peerUrl));
        bool isAdded = atAddress is { Name: "" }; // an earlier attempt added the member
        IReadOnlySet<ulong> alive = await store.AliveAsync([.. members.Where(m => m != atAddress)], stopping);
        Member[] former = [.. members.Where(m => m == atAddress ? !isAdded : m.Name == name && !alive.Contains(m.ID))];
        if (!isAdded)
        {
            if (atAddress is not null)
            {
                // Peer URLs must be unique, so the old member gets a dummy URL. It is removed last, so that the member count never drops.
                await store.UpdateAsync(atAddress.ID, [$"https://{atAddress.ID:x}.invalid:2380"], stopping);
            }

            ulong dead = former.Concat(members.Where(m => !m.IsLearner && !alive.Contains(m.ID))).FirstOrDefault()?.ID ?? 0;
            await store.AddLearnerAsync([peerUrl], dead, stopping);
        }

        foreach (Member gone in former)
        {
            await store.RemoveAsync(gone.ID, stopping);
        }

        Member[] others = [.. members.Except(former).Where(static m => m.Name.Length > 0)];
        IEnumerable<string> seed = others.SelectMany(static m => m.PeerURLs.Select(u => $"{m.ID:x}={u}"));
        PrivateFile.WritePublic(layout.ConfFile(MemberFiles.SeedName), Encoding.ASCII.GetBytes(string.Join(',', seed) + "\n"));
        // Save the member list: a learner's API server depends on the other members, and the saved ones may be of an older epoch.
        Remember([.. others, new Member { Name = name, ClientURLs = { $"https://{new Uri(peerUrl).Host}:{port}" } }]);
    }

    private void Remember(IEnumerable<Member> members)
    {
        string text = string.Concat(
            members.SelectMany(static m => m.ClientURLs.Select(u => $"{u} {m.Name}\n")).Order(StringComparer.Ordinal));
        if (text.Length > 0 && text != _files.Text)
        {
            PrivateFile.WritePublic(layout.ConfFile(MemberFiles.FileName), Encoding.ASCII.GetBytes(text));
        }
    }

    private async Task<EtcdEntry?> FindAsync(ReadOnlyMemory<byte> key, string url, CancellationToken stopping)
    {
        await using EtcdClient store = new(Options([url]), time);
        try
        {
            return (await store.RangeAsync(new EtcdRange(key) { Serializable = true }, stopping)).Entries is [{ } entry, ..] ? entry : null;
        }
        catch (EtcdException)
        {
            return null;
        }
    }

    /// <summary>Reads the epoch of a member's store; null if the member is unreachable.</summary>
    public async Task<ClusterEpoch?> EpochAsync(string url, CancellationToken stopping)
    {
        await using EtcdClient store = new(Options([url]), time);
        try
        {
            EtcdRangeResult found = await store.RangeAsync(new EtcdRange(ClusterEpoch.Key) { Serializable = true }, stopping);
            return found.Entries.Count == 0 ? ClusterEpoch.First
                : ClusterEpoch.Parse(Encoding.ASCII.GetString(found.Entries[0].Value.Span));
        }
        catch (EtcdException)
        {
            return null;
        }
    }

    /// <summary>
    /// Writes a recovered cluster's epoch to etcd, which replicates it to every member. Only the server that began the epoch writes it: a
    /// joined server could write a stale one.
    /// </summary>
    public async Task MarkEpochAsync(CancellationToken stopping)
    {
        ClusterEpoch epoch = new EpochFile(layout).Read();
        if (epoch != ClusterEpoch.First && _files.Seed is null && await EpochAsync(_local, stopping) != epoch)
        {
            await WriteAsync(ClusterEpoch.Key, epoch.ToString(), stopping);
        }
    }

    public async Task WriteAsync(ReadOnlyMemory<byte> key, string value, CancellationToken stopping)
    {
        EtcdTxn put = new([], [new EtcdPut(key, Encoding.UTF8.GetBytes(value))], []);
        string[] all = [_local, .. Known];
        foreach (string url in all)
        {
            await using EtcdClient store = new(Options([url]), time);
            try
            {
                await store.TxnAsync(put, stopping);
                return;
            }
            catch (EtcdException) when (url != all[^1])
            {
                // A learner rejects writes, so try the next member. The put is idempotent.
            }
        }
    }

    /// <summary>
    /// Reads a key from the other members without a quorum, and returns the newest value; null if no reachable member has it. A restored
    /// server at a member's address is not asked, because its values are a backup's.
    /// </summary>
    public async Task<string?> ReadFromOthersAsync(ReadOnlyMemory<byte> key, string ownUrl, CancellationToken stopping)
    {
        ClusterEpoch own = new EpochFile(layout).Read();
        EtcdEntry?[] found = await Task.WhenAll(Known.Where(u => u != ownUrl).Select(async u =>
            await FindAsync(key, u, stopping) is { } entry && await EpochAsync(u, stopping) is { } epoch && own.IsOfLine(epoch) ? entry
                : (EtcdEntry?)null));
        return found.OfType<EtcdEntry>().OrderByDescending(static e => e.ModRevision)
            .Select(static e => Encoding.UTF8.GetString(e.Value.Span)).FirstOrDefault();
    }

    /// <summary>The epoch in which the cluster was recovered without this server, and the client addresses of its members.</summary>
    public async Task<(ClusterEpoch Epoch, string[] Servers)?> NewerEpochAsync(string ownUrl, CancellationToken stopping)
    {
        ClusterEpoch own = new EpochFile(layout).Read();
        (string Url, ClusterEpoch? Epoch)[] others =
            await Task.WhenAll(Known.Where(u => u != ownUrl).Select(async u => (u, await EpochAsync(u, stopping))));
        // Only an epoch of an older release depends on the leader, so the members are asked for it only then.
        return own.Successor(others, hasLeader: true) ?? (own.Successor(others, hasLeader: false) is { } newer
            && !(await AskAllAsync(stopping)).Any(m => m.Status is { Leader: not 0 } && !newer.Servers.Contains(m.Url)) ? newer : null);
    }

    /// <summary>
    /// Finds servers that were recovered independently or restored (split brain), with their epochs. The user must choose which cluster
    /// stays.
    /// </summary>
    public async Task<IReadOnlyList<(string Name, ClusterEpoch Epoch)>> ApartAsync(CancellationToken stopping)
    {
        ClusterEpoch own = new EpochFile(layout).Read();
        (string Name, bool IsMember, ClusterEpoch? Epoch)[] all = await Task.WhenAll(
            _files.KnownServers.UnionBy(_files.FormerServers, static s => s.Url)
                .Select(async s => (s.Name, Known.Contains(s.Url), await EpochAsync(s.Url, stopping))));
        // A member counts only with a newer epoch: one that is joining has not replicated the epoch yet.
        return [.. all.Where(s => s.Epoch is { } e && own.IsApartFrom(e)
            && (!s.IsMember || (e.Number > own.Number && !own.Follows(e, hasLeader: true)))).Select(static s => (s.Name, s.Epoch!))];
    }

    public EtcdClientOptions Options(IReadOnlyList<string> endpoints) => new()
    {
        Endpoints = endpoints, CallTimeout = Patience, DialTimeout = Patience,
        CaFile = layout.PkiFile("etcd-ca.crt"), CertFile = layout.PkiFile("apiserver-etcd-client.crt"),
        KeyFile = layout.PkiFile("apiserver-etcd-client.key"),
    };
}

using System.Text;
using Grpc.Core;
using Kapell.Cluster.DataFolder;
using Kapell.Etcd.Client;
using Kapell.Etcd.Client.Members;
using Kapell.Etcd.Protocol;
using EtcdEntry = Kapell.Etcd.Client.EtcdEntry;

namespace Kapell.Cluster.Servers;

/// <summary>
/// The members of the store, and this server's own place among them. Which of them vote is the store's own business (<c>--keep-voters</c>).
/// </summary>
/// <param name="port">The store's client port on this machine.</param>
internal sealed class StoreMembers(ClusterLayout layout, int port, TimeProvider time)
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);
    private readonly MemberFiles _files = new(layout);
    private readonly string _local = $"https://127.0.0.1:{port}";

    /// <summary>See <see cref="MemberFiles.Known"/>.</summary>
    public IReadOnlyList<string> Known => _files.Known;

    /// <summary>What each member says of itself; null for those that do not answer. Needs no majority.</summary>
    public async Task<IReadOnlyList<(string Url, string Name, EtcdStatus? Status)>> AskAllAsync(CancellationToken stopping) =>
        await Task.WhenAll(_files.KnownServers.Select(
            async s => (s.Url, s.Name, await EtcdStatus.ReadAsync(Options([s.Url]), time, stopping))));

    /// <summary>
    /// The servers as the members know them. Without a majority their last known names count, and all are taken for voters.
    /// </summary>
    public async Task<ServerReport> ReportAsync(CancellationToken stopping)
    {
        Task<IReadOnlyList<(string Url, string Name, EtcdStatus? Status)>> asked = AskAllAsync(stopping);
        using ClusterAccess store = new(Options([.. Known, _local]), time);
        try
        {
            IReadOnlyList<Member> members = await store.MembersAsync(stopping);
            // A server that was recovered answers at its address as the member of another store.
            return ServerReport.Of([.. members.Select(static m => (m.Name, m.IsLearner, m.ClientURLs.FirstOrDefault() ?? ""))],
                [.. (await asked).Where(a => members.Any(m => m.ID == a.Status?.Member))]);
        }
        catch (RpcException) when (!stopping.IsCancellationRequested)
        {
            return ServerReport.Of([.. (await asked).Select(static a => (a.Name, a.Status is { IsLearner: true }, a.Url))], await asked);
        }
    }

    public Task<EtcdStatus?> OwnStatusAsync(CancellationToken stopping) => EtcdStatus.ReadAsync(Options([_local]), time, stopping);

    /// <summary>Tells the others where this member is, and writes down where they are.</summary>
    /// <param name="peerUrl">This member's.</param>
    /// <returns>True when it is done; false when no majority answers yet.</returns>
    public async Task<bool> AnnounceAsync(string peerUrl, CancellationToken stopping)
    {
        try
        {
            if (await OwnStatusAsync(stopping) is not { } own)
            {
                return false;
            }

            // The others first: while they do not know the new address, this member hears nothing of them.
            using ClusterAccess store = new(Options([.. Known, _local]), time);
            IReadOnlyList<Member> members = await store.MembersAsync(stopping);
            Member? self = members.FirstOrDefault(m => m.ID == own.Member);
            if (self is null)
            {
                return false; // the answer is that of another epoch's store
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

    /// <summary>Takes a server out of the store for good.</summary>
    /// <returns>False when no member has this name.</returns>
    /// <exception cref="RpcException">The store refuses, because the others would be no majority; or there is none.</exception>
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

    /// <summary>Where the members run that have a server's name, as a majority knows them; none without one.</summary>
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
    /// Makes this machine a learner. A member that is left from the machine's earlier life is removed: one with its address, or a silent
    /// one with its name.
    /// </summary>
    /// <param name="through">Client addresses of members of the store to join.</param>
    /// <exception cref="RpcException">The store refuses, or no majority of it answers.</exception>
    public async Task JoinAsync(string name, string peerUrl, IReadOnlyList<string> through, CancellationToken stopping)
    {
        using ClusterAccess store = new(Options(through), time);
        IReadOnlyList<Member> members = await store.MembersAsync(stopping);
        Member? atAddress = members.FirstOrDefault(m => m.PeerURLs.Contains(peerUrl));
        bool isAdded = atAddress is { Name: "" }; // by an earlier try
        IReadOnlySet<ulong> alive = await store.AliveAsync([.. members.Where(m => m != atAddress)], stopping);
        Member[] former = [.. members.Where(m => m == atAddress ? !isAdded : m.Name == name && !alive.Contains(m.ID))];
        if (!isAdded)
        {
            if (atAddress is not null)
            {
                // An address can be one member's only. The former member goes last, so that there are never fewer of them.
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
        // The API server beside a learner uses these, and the servers known so far may be of an older epoch.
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

    /// <summary>The epoch that a member's store is in. Null when it does not answer.</summary>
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
    /// Writes the epoch of a cluster that was recovered into its store, from where every member gets it. Only the server that began the
    /// epoch does: one that joined could write an outdated one.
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
                // A member that learns takes no writes. To write the same twice does no harm.
            }
        }
    }

    /// <summary>
    /// The value of a key as the newest of the other members has it. Needs no majority. Null when none answers, or has the key.
    /// </summary>
    public async Task<string?> ReadFromOthersAsync(ReadOnlyMemory<byte> key, string ownUrl, CancellationToken stopping)
    {
        EtcdEntry?[] found = await Task.WhenAll(Known.Where(u => u != ownUrl).Select(u => FindAsync(key, u, stopping)));
        return found.OfType<EtcdEntry>().OrderByDescending(static e => e.ModRevision)
            .Select(static e => Encoding.UTF8.GetString(e.Value.Span)).FirstOrDefault();
    }

    /// <summary>The epoch in which the cluster was recovered without this server, and the client addresses of its members.</summary>
    public async Task<(ClusterEpoch Epoch, string[] Servers)?> NewerEpochAsync(string ownUrl, CancellationToken stopping) =>
        new EpochFile(layout).Read().Successor(
            await Task.WhenAll(Known.Where(u => u != ownUrl).Select(async u => (u, await EpochAsync(u, stopping)))));

    /// <summary>
    /// Servers that were recovered apart from this one, with their epochs: two clusters go on, and only a person can say which one stays.
    /// </summary>
    public async Task<IReadOnlyList<(string Name, ClusterEpoch Epoch)>> ApartAsync(CancellationToken stopping)
    {
        ClusterEpoch own = new EpochFile(layout).Read();
        (string Name, ClusterEpoch? Epoch)[] former = await Task.WhenAll(_files.FormerServers.ExceptBy(Known, static f => f.Url)
            .Select(async f => (f.Name, await EpochAsync(f.Url, stopping))));
        return [.. former.Where(f => f.Epoch is { } e && own.IsApartFrom(e)).Select(static f => (f.Name, f.Epoch!))];
    }

    public EtcdClientOptions Options(IReadOnlyList<string> endpoints) => new()
    {
        Endpoints = endpoints, CallTimeout = Patience, DialTimeout = Patience,
        CaFile = layout.PkiFile("etcd-ca.crt"), CertFile = layout.PkiFile("apiserver-etcd-client.crt"),
        KeyFile = layout.PkiFile("apiserver-etcd-client.key"),
    };
}

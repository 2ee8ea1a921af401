using System.Net;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Grpc.Core;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage;
using Kapell.Storage.Backups;
using Microsoft.Extensions.Logging;

namespace Kapell.Cluster.Tenants;

/// <summary>
/// One of three replicas. Each is a member of the store, and joins, moves and is fenced like any server. Only the winner of an election in
/// that store runs the other components, because the nodes' tunnels end at one API server.
/// </summary>
internal sealed class TenantReplica(TenantSettings settings, ServerRole role, TimeProvider time)
{
    private const string Election = "/kapell/active", Part = "election";
    private const string Remedy = "if another replica serves, delete this one's claim and pod, and otherwise create the Cluster anew";
    private const string Stray = "nobody has joined the store that it founded, so it does not serve; " + Remedy;
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(250), TimeToLive = TimeSpan.FromSeconds(7);
    private readonly TaskCompletionSource _heard = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _won = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly StoreMembers _members = new(role.Layout, settings.Ports.Store, time) { Own = role.Store };
    private readonly Lock _gate = new(); // guards the file of the peers' addresses
    private volatile string _waits = "the store starts";
    private volatile bool _joins, _hasFetchedKeys;

    public TenantOrder Order { get; private set; } = new([], HasData: true, []);

    /// <summary>
    /// True until another member votes in the store that this replica has founded. That may be a second store if the others are of an
    /// earlier release, which does not report <see cref="HasStore"/>.
    /// </summary>
    public bool AwaitsOthers => File.Exists(TenantSettings.FounderFile(Layout));

    /// <summary>See <see cref="TenantState.HasStore"/>.</summary>
    public bool HasStore => _hasFetchedKeys || Directory.Exists(Layout.Etcd);

    private ClusterLayout Layout => role.Layout;

    private IEnumerable<(int Number, PodPort Port)> Others => Order.Peers.Index()
        .Where(p => p.Index != settings.Replica && p.Item is not null)
        .Select(p => (p.Index, new PodPort(p.Item!.Address, p.Item.Port, Order.PeersUseTls)));

    private KnownServer[] Servers => [.. Others.Select(p =>
        new KnownServer(TenantSettings.UrlOf($"{p.Port.Address}", settings.PortsOf(p.Number).Store), TenantSettings.NameOf(p.Number)))];

    /// <summary>Passes the peers' addresses on to the store: after a sleep, none in its member list is right.</summary>
    public void Hear(TenantOrder order)
    {
        lock (_gate)
        {
            Order = order;
            string urls = string.Concat(Others.Select(p => $"https://{new IPEndPoint(p.Port.Address, settings.PortsOf(p.Number).Peer)}\n"));
            if (!File.Exists(Layout.PeerAddressesFile) || File.ReadAllText(Layout.PeerAddressesFile) != urls)
            {
                Directory.CreateDirectory(Layout.Conf);
                PrivateFile.WritePublic(Layout.PeerAddressesFile, Encoding.ASCII.GetBytes(urls), durable: false);
            }
        }

        _heard.TrySetResult();
    }

    /// <summary>Readies the data folder. An empty one joins as a learner with a new member ID, except a new cluster's first.</summary>
    public async Task PrepareAsync(bool hasData, CancellationToken stopping)
    {
        await _heard.Task.WaitAsync(stopping);
        if (new FileInfo(TenantSettings.FounderFile(Layout)) is { Exists: true, Length: > 0 } unopened)
        {
            if (await OthersHaveStoreAsync(stopping))
            {
                throw new UpException("the first replica has lost its files, and its new copy would be a second store", Remedy);
            }

            PrivateFile.Write(unopened.FullName, []);
        }

        bool isEmptied = !Layout.HasStoreFiles && Layout.Record.Read().HasRun;
        if (Directory.Exists(Layout.Etcd) && !isEmptied)
        {
            MachineRecord record = Layout.Record.Read();
            Layout.Record.Write(record with { Servers = [.. record.Servers.Select(s => Array.Find(Servers, n => n.Name == s.Name) ?? s)] });
        }
        else if (settings.Replica > 0 || hasData || await OthersHaveStoreAsync(stopping))
        {
            File.Delete(TenantSettings.FounderFile(Layout)); // left by a start that ended before the founding
            _joins = true;
            ClusterState state = await FetchKeysAsync(stopping);
            _hasFetchedKeys = true;
            state.Write(Layout, new Dictionary<string, string>());
            ClusterOptions shared = TenantSettings.In(Layout, role.Options);
            if ((shared.ClusterCidr, shared.ServiceCidr) != (role.Options.ClusterCidr, role.Options.ServiceCidr))
            {
                throw new UpException("the cluster has other address ranges than this replica assumed", "its next start has them");
            }

            new ClusterPki(Layout, time).EnsureStoreClient();
            _waits = "the claim is empty, and the replica joins once the others have a quorum";
            await new OperationRunner(role.Options, time, role.Parts.Say)
            {
                Member = static () => MemberState.Stopped,
                PeerUrl = () => TenantSettings.UrlOf(settings.Address, settings.Ports.Peer),
            }.RunAsync(new Lifecycle.Joining(Servers, state.Epoch), stopping);
        }
        else
        {
            PrivateFile.Write(TenantSettings.FounderFile(Layout), []);
        }
    }

    /// <summary>Waits for the election. It is a component, so that it resigns after the controllers stop, and before the store.</summary>
    public async Task StandByAsync(CancellationToken stopping)
    {
        role.Parts.Start(Part, (_, _, _, logs, _, ending) => CampaignAsync(logs.CreateLogger("Kapell.Hosting"), ending), static () => []);
        while (await Task.WhenAny(_won.Task, time.DelayAsync(TimeToLive, stopping)) != _won.Task)
        {
            stopping.ThrowIfCancellationRequested();
            await role.Parts.SuperviseAsync(stopping);
        }
    }

    /// <returns>Empty if this member votes, has caught up with a quorum, and is not a new cluster's only voter.</returns>
    public async Task<string> WhyNotAsync(CancellationToken cancellation)
    {
        if (role.Parts.Find("etcd") is null)
        {
            bool hasLostFounding = settings.Replica == 0 && _joins && !Order.HasData;
            return hasLostFounding ? $"{_waits}; if that lasts, create the Cluster anew: it has no data yet" : _waits;
        }

        MemberAnswer? own = await AskOwnAsync(cancellation);
        if (own is { HasQuorum: true } && own.Members.Count(static m => !m.IsLearner) > 1 && AwaitsOthers)
        {
            File.Delete(TenantSettings.FounderFile(Layout));
            DurableFile.SyncName(TenantSettings.FounderFile(Layout));
        }

        return own switch
        {
            null => "the store does not answer",
            { IsLearner: true } => "its member of the store is a learner, and does not vote yet",
            { HasQuorum: false } => "the store has no quorum",
            _ when AwaitsOthers => Order.HasData ? Stray : "the store waits for the other replicas",
            _ => "",
        };
    }

    /// <summary>Keeps a second store from gaining members, and from passing its backups off as the cluster's.</summary>
    public void RefuseIfStray()
    {
        if (AwaitsOthers && Order.HasData)
        {
            throw new HostingException($"the first replica: {Stray}");
        }
    }

    /// <summary>The answer to <see cref="TenantState.ShrinkPath"/>. It returns only once a quorum confirms that no other is left.</summary>
    public async Task RemoveOthersAsync(CancellationToken cancellation)
    {
        while (true)
        {
            MemberAnswer own = await AskOwnAsync(cancellation) ?? throw new HostingException("the first replica's store does not answer");
            if (own is { HasQuorum: true, Members: [var only] } && only.Id == own.Id)
            {
                return;
            }

            // A learner has no member list, so the leader is asked. A pod's former address may lead to another store by now.
            MemberAnswer?[] others = await Task.WhenAll(Servers.Select(server => _members.AskAsync(server, cancellation)));
            MemberAnswer[] answers = [own, .. others.OfType<MemberAnswer>().Where(a => a.Store == own.Store)];
            MemberAnswer leader = Array.Find(answers, a => a is { Leads: true, HasQuorum: true } && a.Members.Any(m => m.Id == own.Id))
                ?? throw new HostingException("the first replica's store has no leader");
            ListedMember[] members =
                [.. leader.Members.Select(m => new ListedMember(m.Id, m.IsLearner, m.Id == leader.Id, answers.Any(a => a.Id == m.Id)))];
            if (StoreShrink.Next(own.Id, members) is not (MemberChange change, ulong member))
            {
                return;
            }

            await ChangeMemberAsync(leader.Url, change, member, cancellation);
        }
    }

    /// <summary>The answer to <see cref="TenantState.KeysPath"/>.</summary>
    public JsonObject SealKeys()
    {
        _ = role.Parts.Find(Part) ?? throw new HostingException("the store has not started");
        RefuseIfStray();
        using MemoryStream box = new();
        using (Stream plain = SealedFile.Write(box, settings.Keys.Phrase))
        {
            plain.Write(ClusterState.Read(Layout).ToJson());
        }

        return new JsonObject { ["keys"] = Convert.ToBase64String(box.ToArray()), ["fork"] = File.Exists(TenantSettings.ForkFile(Layout)) };
    }

    private async Task ChangeMemberAsync(string leaderUrl, MemberChange change, ulong member, CancellationToken cancellation)
    {
        try
        {
            await (change switch
            {
                MemberChange.Promote => _members.PerformAsync(new PromoteMember(leaderUrl, member), cancellation),
                MemberChange.MakeLeader => _members.MoveLeaderAsync(leaderUrl, member, cancellation),
                _ => _members.PerformAsync(new RemoveMember(leaderUrl, member), cancellation),
            });
        }
        catch (RpcException e) when (!cancellation.IsCancellationRequested)
        {
            throw new HostingException($"the store cannot change its members yet: {e.Status.Detail}");
        }
    }

    private Task<MemberAnswer?> AskOwnAsync(CancellationToken cancellation) =>
        _members.AskAsync(new KnownServer(_members.LocalUrl, role.Options.NodeName), cancellation);

    /// <summary>Waits until one other replica has a store, or all say that they have none. The manager learns of one only later.</summary>
    private async Task<bool> OthersHaveStoreAsync(CancellationToken stopping)
    {
        TenantClient peers = new(time);
        while (Order is { HasData: false } order)
        {
            TenantOrder passedOn = order with { IsOfRouter = true };
            Outcome[] reports = await Task.WhenAll(Others.Select(p => peers.AskAsync(p.Port, settings.Keys.Token, passedOn, stopping)));
            TenantState[] states = [.. reports.Where(static r => r.Refusal is null).Select(static r => TenantState.Read(r.Answer))];
            if (states.Any(static state => state.HasStore))
            {
                return true;
            }

            if (states.Length >= order.Peers.Count - 1)
            {
                return false;
            }

            _waits = "the store is founded once the other replicas answer";
            await time.DelayAsync(Pause, stopping);
        }

        return true;
    }

    private async Task<ClusterState> FetchKeysAsync(CancellationToken stopping)
    {
        TenantClient peers = new(time);
        for (; ; await time.DelayAsync(Pause, stopping))
        {
            foreach ((_, PodPort peer) in Others)
            {
                try
                {
                    JsonElement answer = await peers.CallAsync(peer, settings.Keys.Token, TenantState.KeysPath, [], stopping);
                    using MemoryStream box = new(GoBase64.Decode(answer.Text("keys"))), state = new();
                    await using Stream plain = SealedFile.Read(box, settings.Keys.Phrase);
                    await plain.CopyToAsync(state, stopping);
                    if (answer.Bool("fork"))
                    {
                        PrivateFile.Write(TenantSettings.ForkFile(Layout), []);
                    }

                    return ClusterState.FromJson(state.ToArray());
                }
                catch (HostingException e)
                {
                    _waits = "the claim is empty, and no other replica admits this one: " + e.Message;
                }
            }
        }
    }

    /// <summary>Campaigns, and fails when the term ends, which stops the whole process.</summary>
    private async Task<int> CampaignAsync(ILogger log, CancellationToken ending)
    {
        await using EtcdClient store = new(_members.Options([_members.LocalUrl]), time);
        if (!_won.Task.IsCompleted) // the renewal of certificates restarts this component
        {
            await new Polling(time, TimeSpan.MaxValue) { Interval = Pause }.UntilAsync("", "", async () =>
            {
                if (await WhyNotAsync(ending) is { Length: > 0 } why)
                {
                    return why;
                }

                // Revoke the election lease of this replica's previous process, so that the failover does not wait for its TTL.
                await Task.WhenAll((await store.GetPrefixAsync(Election + "/", ending)).Where(e => e.ValueText() == role.Options.NodeName)
                    .Select(e => store.LeaseRevokeAsync(e.Lease, ending)));
                return null;
            }, ending);
            using CancellationTokenSource once = CancellationTokenSource.CreateLinkedTokenSource(ending);
            await new EtcdElection(store, Election, log) { TimeToLive = TimeToLive }.RunAsync(role.Options.NodeName, async (_, leading) =>
            {
                _won.SetResult();
                await Task.WhenAny(Task.Delay(Timeout.InfiniteTimeSpan, time, leading));
                await once.CancelAsync();
            }, once.Token);
        }

        return ending.IsCancellationRequested ? 0 : throw new IOException("this replica is no longer the active one");
    }
}

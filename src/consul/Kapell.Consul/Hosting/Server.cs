using System.Globalization;
using System.Text;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Consul.Access;
using Kapell.Consul.Api;
using Kapell.Consul.Cluster;
using Kapell.Consul.Discovery;
using Kapell.Consul.Http;
using Kapell.Consul.Login;
using Kapell.Consul.Mesh;
using Kapell.Consul.Queries;
using Kapell.Consul.Replication;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Hosting;

/// <summary>The part of an agent that holds the state: its routes, its member of the store, and its links to other data centres.</summary>
internal sealed class Server : IDisposable
{
    private const int RecallsMax = 32;
    private static readonly TimeSpan RecallInterval = TimeSpan.FromSeconds(5), StatePoll = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(10);
    private readonly AgentSettings _settings;
    private readonly IdentityFile _identity;
    private readonly Greeter _greeter;
    private readonly AgentTls _tls;
    private readonly PeersFile _peers;
    private readonly Waiters _waiters;
    private readonly Surroundings _world;
    private readonly KubeClient? _kubernetes;
    private readonly InformerFactory? _informers;

    public Server(AgentSettings settings, IdentityFile identity, Greeter greeter, AgentLink link, Waiters waiters, Surroundings world)
    {
        (_settings, _identity, _greeter, _waiters, _world) = (settings, identity, greeter, waiters, world);
        Api = new ServerApi(settings.Datacenter,
            new TokenResolver(settings.Security.HasAcls, settings.Security.AllowsByDefault, settings.Datacenter, world.Time), waiters,
            world.Time);
        Federation = new Federation(Api, settings, link, world.Time, world.Log);
        Pilot = new Pilot(Api, settings.Autopilot, link.Tls.StoreSchemes[0], world.Time, world.Log);
        Api.BootstrapResetIndex = ReadBootstrapReset;
        Api.Waits = (settings.Http.WaitDefault, settings.Http.WaitMax);
        _tls = link.Tls;
        _peers = new PeersFile(identity, greeter, world);
        KeyRoutes.AddTo(Api, settings.Security.GuardsKeyLists);
        TransactionRoute.AddTo(Api, settings.ValueBytesMax);
        SessionRoutes.AddTo(Api, settings.SessionTtlMin);
        CatalogReads.AddTo(Api);
        CoordinateRoutes.AddTo(Api);
        CatalogWrites.AddTo(Api);
        EventRoutes.AddTo(Api, world.Log);
        AclRoutes.AddTo(Api, world.Time);
        LockListRoute.AddTo(Api);
        IntentionRoutes.AddTo(Api, settings.AllowsUnmatched);
        ConfigRoutes.AddTo(Api);
        DiscoveryChainRoutes.AddTo(Api);
        new CaRoutes(Api, settings.Connect, world.Time).Add();
        new QueryRoutes(Api, new QueryExecutor(settings.Datacenter, HandleAsync, world.Random.Split())).Add();
        SnapshotRoutes.AddTo(Api, Prepare);
        SyncRoutes.AddTo(Api);
        new MemberRoutes(Api, identity, greeter, Pilot, world.Time, world.Log).Add();
        new OperatorRoutes(Api, Pilot).Add();
        new KeyringRoutes(Api, Federation, link, world.Log).Add();
        Federation.AddRoutes();
        if (settings.Kubeconfig.Length > 0)
        {
            _kubernetes = new KubeClient(Kubeconfig.LoadRestConfig(settings.Kubeconfig).WithUserAgent("kapell-consul"), world.Time,
                world.Logs);
            _informers = new InformerFactory(_kubernetes, world.Time, world.Random.Split(), world.Logs);
            KubernetesCatalog catalog = new(_informers, settings.Datacenter, waiters);
            Api.Kubernetes = () => catalog.Current;
        }

        new LoginRoutes(Api, _kubernetes, world.Time).Add();
    }

    public ServerApi Api { get; }

    public Pilot Pilot { get; }

    public Federation Federation { get; }

    /// <summary>True once the agent is leaving, so that its removal from the store is no reason to join again.</summary>
    public bool IsLeaving { get; set; }

    public ValueTask<Reply> HandleAsync(Call call, CancellationToken cancellation) =>
        call["dc"] is { Length: > 0 } other && !other.Equals(_settings.Datacenter, StringComparison.OrdinalIgnoreCase)
            ? Federation.ForwardAsync(call, other.ToLowerInvariant(), cancellation) : Api.Routes.HandleAsync(call, cancellation);

    public Task RunAsync(CancellationToken stopping) => Supervisor.RunAsync([KeepStoreAsync, Federation.RunAsync, ServeBackupsAsync,
        ReportToClusterAsync,
        _informers is null ? cancellation => Task.Delay(Timeout.InfiniteTimeSpan, _world.Time, cancellation) : _informers.RunAsync],
        stopping);

    public void Dispose() => _kubernetes?.Dispose();

    private void Prepare(Draft draft)
    {
        draft.SetMember(_identity.Self, _settings.Datacenter);
        draft.Put(Keys.Leader, Encoding.UTF8.GetBytes(_identity.Self.StoreEndpoint));
        draft.PrepareEntries(_settings.ConfigEntries);
        if (_settings.Security.HasAcls)
        {
            draft.PrepareAcls(_settings.Security.ManagementToken);
            if (_kubernetes is not null)
            {
                KubernetesMethod.CreateIfMissing(draft);
            }
        }

        if (_settings.Connect)
        {
            CertificateAuthority.CreateIfMissing(draft, _settings.LeafTtl, _settings.ClusterId);
        }
    }

    private Task ServeBackupsAsync(CancellationToken stopping) => _world.Cluster is not null && Platform.IsLinux
        ? ServerExport.ServeAsync(Api, _settings.Security, _world, stopping)
        : Task.Delay(Timeout.InfiniteTimeSpan, _world.Time, stopping);

    /// <summary>Servers that each have a leader would not greet each other again, and their cluster's status must name a split.</summary>
    private async Task ReportToClusterAsync(CancellationToken stopping)
    {
        while (true)
        {
            await Task.Delay(_world.Cluster is null ? Timeout.InfiniteTimeSpan : ReportInterval, _world.Time, stopping);
            Hello[] answers = await _greeter.GreetAllAsync([], stopping);
            Replica? replica = Api.Replica;
            bool hasPeers = _identity.Current.Servers.Any(server => server.ID != _identity.Self.ID);
            ulong own = replica?.Holder.Current?.State.Index ?? ulong.MaxValue;
            Hello? newer = answers.Where(a => a.StoreId.Length == 0 && a.SavedIndex > own).MaxBy(static a => a.SavedIndex);
            _world.Cluster?.QuorumSeen?.Invoke(hasPeers && replica is { KnowsLeader: false }, newer?.Self.Name);
        }
    }

    private async Task KeepStoreAsync(CancellationToken stopping)
    {
        string directory = EmbeddedStore.DataDirectory(_world.Folder);
        if (_identity.Current.HasStore && !(Directory.Exists(directory) && Directory.EnumerateFileSystemEntries(directory).Any()))
        {
            Log.Notice(_world.Log, $"the store in {directory} is gone; this server joins again as a new member");
            _identity.Update(static now => now.WithoutStore());
        }

        for (Prng random = _world.Random.Split(); ;)
        {
            // A store without a plan is that of a former membership. It may hold the only copy of something, so it is kept.
            if (_identity.Current.Plan is null && Directory.Exists(directory))
            {
                DurableFile.Rename(directory, $"{directory}.former-{_world.Time.GetUtcNow():yyyyMMdd-HHmmss}");
            }

            StorePlan plan = await _greeter.PlanAsync(stopping);
            bool wasChosen = _peers.IsChosen;
            EmbeddedStore store = new(_settings, _world.Folder, plan, _identity, _tls, wasChosen)
            {
                CurrentState = () => Api.Replica is { Status.Leader: > 0 } replica ? replica.Holder.Current?.State : null,
            };
            try
            {
                await Supervisor.RunAsync([cancellation => ReplicateAsync(store, cancellation),
                    cancellation => store.RunAsync(_world.Time, random.NextUInt64(), _world.Logs.From(LogLevel.Warning), cancellation)],
                    stopping);
            }
            catch (DamagedStoreException e) when (!wasChosen)
            {
                if (!await DoOthersHaveStoreAsync(plan, stopping))
                {
                    throw;
                }

                Log.Failed(_world.Log, "reading the store", e.Message);
            }
            catch (IOException) when (!plan.IsFounder && !_identity.Current.HasStore)
            {
                // The leader may have dropped a learner that never started. The next start asks again.
                _identity.Update(static now => now.WithoutStore());
                throw;
            }

            stopping.ThrowIfCancellationRequested();
            if (_peers.IsChosen && !wasChosen)
            {
                continue;
            }

            _peers.Delete();
            _identity.Update(static now => now.WithoutStore());
            await Task.Delay(IsLeaving ? Timeout.InfiniteTimeSpan : TimeSpan.Zero, _world.Time, stopping);
            Log.Notice(_world.Log,
                $"this server is no member of the store any more, and joins again by itself; its old data is kept beside {directory}");
        }
    }

    /// <summary>True if a majority of the servers, without this one, run with the plan's store.</summary>
    private async Task<bool> DoOthersHaveStoreAsync(StorePlan plan, CancellationToken stopping)
    {
        string own = _identity.Self.StoreMember;
        int others = (await _greeter.GreetAllAsync([], stopping))
            .Where(hello => hello.StoreId == plan.Id && hello is { Recovering: null, IsOpening: false } && hello.Self.StoreMember != own)
            .DistinctBy(static hello => hello.Self.StoreMember).Count();
        int all = _identity.Current.Servers.Count(server => server.StoreMember != own) + 1;
        return others > all / 2;
    }

    private async Task ReplicateAsync(EmbeddedStore store, CancellationToken stopping)
    {
        using Replica replica =
            new(store.Client, await store.Started.WaitAsync(stopping), _waiters, _settings.Datacenter, Prepare, _world.Time, _world.Log);
        _greeter.IsOpening = false;
        replica.ReconnectTimeout = _settings.ReconnectTimeout;
        SavedState saved = new(_world.Folder);
        replica.FirstState = () => saved.Exists ? saved.Restore(_settings, _world.Time.GetUtcNow()) : null;
        Api.Replica = replica;
        try
        {
            await Supervisor.RunAsync(
            [
                replica.RunAsync,
                cancellation => RecordStoreAsync(replica, saved, cancellation),
                cancellation => Pilot.RunAsync(replica, cancellation),
                cancellation => _peers.RunAsync(replica, cancellation),
                cancellation => RecallAgentsAsync(replica, cancellation),
                cancellation => RootRenewal.RunAsync(replica, _world.Time, _world.Log, cancellation),
            ], stopping);
        }
        finally
        {
            _greeter.IsOpening = true;
            Api.Replica = null;
            _waiters.WakeAll();
        }
    }

    /// <summary>Greets the failed agents in turn, and the dropped servers, while this server leads.</summary>
    private async Task RecallAgentsAsync(Replica replica, CancellationToken stopping)
    {
        for (int round = 0; ; round++)
        {
            await Task.Delay(RecallInterval, _world.Time, stopping);
            IEnumerable<Member> agents = replica is { Term: not null, Holder.Current: { } mirror } ? mirror.State.Members() : [];
            Member[][] groups = [.. agents
                .Where(static m => m is { Status: MemberStatus.Failed } or { Status: MemberStatus.Left, StorePort: > 0 })
                .Chunk(RecallsMax)];
            if (groups.Length > 0)
            {
                await Task.WhenAll(groups[round % groups.Length].Select(agent => _greeter.RecallAsync(agent, stopping)));
            }
        }
    }

    private ulong? ReadBootstrapReset()
    {
        string file = Path.Combine(_world.Folder, "acl-bootstrap-reset");
        try
        {
            string? text = File.Exists(file) ? File.ReadAllText(file) : null;
            return ulong.TryParse(text, CultureInfo.InvariantCulture, out ulong index) ? index : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            Log.Failed(_world.Log, $"reading {file}", e.Message);
            return null;
        }
    }

    private async Task RecordStoreAsync(Replica replica, SavedState saved, CancellationToken cancellation)
    {
        await replica.Answered.WaitAsync(cancellation);
        _identity.Update(static now => now with { HasStore = true });
        while (saved.Exists)
        {
            if (replica.Holder.Current is { State.Rows.Count: > 0 })
            {
                saved.Delete();
                Log.Notice(_world.Log, _identity.Current.Plan is { IsFounder: true } ? "the backup's state is restored"
                    : "the backup's state is dropped, because this server has joined a running data centre");
            }

            await Task.Delay(StatePoll, _world.Time, cancellation);
        }

        await Task.Delay(Timeout.InfiniteTimeSpan, _world.Time, cancellation);
    }
}

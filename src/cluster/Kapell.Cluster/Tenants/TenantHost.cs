using System.Net;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Grpc.Core;
using Kapell.ApiServer;
using Kapell.ApiServer.Http;
using Kapell.Autoscaler;
using Kapell.Autoscaler.Groups;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Servers;
using Kapell.Component.Pki;
using Kapell.Core.Schedules;
using Kapell.Etcd.Protocol;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Tenants;

/// <summary>A hosted control plane: a server without a node, with its node groups, and the port that its manager asks.</summary>
internal sealed class TenantHost : IDisposable
{
    private const int HoldersMax = 500; // The manager reads a report of at most 64 KiB.
    private static readonly TimeSpan LastBackupMax = TimeSpan.FromSeconds(15), InvitationLife = TimeSpan.FromHours(1);
    private readonly SemaphoreSlim _backingUp = new(1), _copying = new(1);
    private readonly TenantSettings _settings;
    private readonly TimeProvider _time;
    private readonly ServerRole _role;
    private readonly BackupKeeper _backups;
    private readonly TenantVolumes _volumes;
    private readonly PodGroups _groups;
    private readonly Invitation _invitation;
    private readonly TenantReplica? _replica;
    private readonly TenantEgress _egress;
    private readonly ExternalGroups? _external;
    private readonly TenantAccess _access;
    private readonly TenantApplications? _applications;
    private readonly UseMeter _meter;
    private readonly Lock _gate = new(); // guards the hearing of orders, and the start as the active replica
    private bool _hasHeardManager;
    private long _generationInBucket; // guarded by _copying
    private volatile bool _isActive;

    public TenantHost(TenantSettings settings, TimeProvider time, TextWriter output)
    {
        (_settings, _time, _egress) = (settings, time, new TenantEgress(settings, time));
        _external = settings.Spec.Has(ExternalGroups.Field) ? new ExternalGroups(settings, _egress) : null;
        Duty backup = BackupDuty("backup", "BackupFailed", stopping => BackUpAsync(isRound: true, stopping));
        Duty copy = BackupDuty("bucket", "BackupCopyFailed", stopping => CopyAsync(isRound: true, stopping));
        _access = new TenantAccess(settings, _egress);
        _meter = new UseMeter(Layout, time);
        EmbeddingHooks hooks = new()
        {
            ConnectToIssuer = _access.ConnectToIssuerAsync,
            RevocationOf = _access.RevocationOf,
            WhenRevoked = _access.WhenRevoked,
        };
        _role = new ServerRole(_access.Apply(settings.Serving), new NoNodes(settings.Serving.BindAddress), time, output)
        {
            Prepare = PrepareAsync,
            ApiServerMain = (args, clock, seed, logs, said, listening, stopping) =>
                ApiServerCommand.RunEmbeddedAsync(hooks, args, clock, seed, logs, said, listening, stopping),
        };
        if (settings.Spec.Bool("expose"))
        {
            _applications = new TenantApplications(settings, _role, hooks, time);
            _egress.Applications = _applications.RelayAsync;
        }

        _replica = settings.IsReplicated ? new TenantReplica(settings, _role, time) : null;
        _role.Standby = _replica is null ? null : _replica.StandByAsync;
        _volumes = new TenantVolumes(settings, _role, _replica, time)
        {
            OpenBucket = Bucket.Length > 0 ? () => _egress.OpenBucket(new Uri(Bucket), "backup") : null,
            IsActive = () => _isActive,
        };
        _role.Backups = [backup, .. Bucket.Length > 0 ? [copy] : (Duty[])[], .. _volumes.Duties];
        _backups = new BackupKeeper(Layout, settings.NameInBucket, settings.Ports.Store, _role.Parts.Say, time)
        {
            Store = _role.Store,
            Every = TimeSpan.FromHours(settings.Spec.Get("backup").Long("everyHours")),
            OpenBucket = saved => _egress.OpenBucket(new Uri(saved[IBucket.Place]), "backup"),
            LogBytesMax = Quantity.Parse(settings.Spec.Text("storage")).Value / 8,
            BytesMax = Quantity.Parse(settings.Spec.Text("storage")).Value / 4,
        };
        _groups = new PodGroups([.. HostedCluster.GroupsOf(settings.Spec).Where(static g => !g.IsSimulated)], Layout, _role.Connect);
        _invitation = new Invitation(Layout, settings.Ports.Api, new NodeSettings
        {
            ClusterCidr = _role.Options.ClusterCidr,
            ServiceCidr = _role.Options.ServiceCidr,
            Disabled = [],
            SeccompDefault = false,
            Tunnel = true,
        }, time);
    }

    private ClusterLayout Layout => _settings.Layout;

    private bool IsFork => File.Exists(TenantSettings.ForkFile(Layout));

    private INodeProvider? Provider => _groups.HasAny ? _groups : _external;

    private string Bucket => _settings.Spec.Get("backup").Text("bucket");

    /// <summary>The earliest next run of these CronJobs; null without any.</summary>
    public static DateTimeOffset? NextRun(IEnumerable<KubeObject> cronJobs, DateTimeOffset now) => cronJobs
        .Where(static job => !job.Spec.Bool("suspend") && CronSchedule.FaultOf(job.Spec.Text("schedule")) is null)
        .Min(job =>
        {
            // An interval counts from the last run.
            CronSchedule schedule = CronSchedule.Parse(job.Spec.Text("schedule"));
            Zone zone = (job.Spec.Has("timeZone") ? Zone.Find(job.Spec.Text("timeZone")) : null) ?? Zone.Utc;
            string last = job.Status.Has("lastScheduleTime") ? job.Status.Text("lastScheduleTime") : job.Metadata.Text("creationTimestamp");
            return KubeTime.TryParse(last, out DateTimeOffset at) && schedule.Next(at, zone) is { } due && due > now ? due
                : schedule.Next(now, zone);
        });

    /// <param name="hasData">True refuses a volume without a cluster, instead of founding an empty one.</param>
    public async Task RunAsync(bool hasData, CancellationToken stopping)
    {
        hasData |= _settings.Keys.HasData;
        if (hasData && _replica is null && !Layout.HasStoreFiles)
        {
            throw new UpException("the claim has lost the cluster's data",
                "mend the volume; or delete the Cluster, and run kapell restore BACKUP --hosted");
        }

        _settings.WriteKeys(Layout);
        _access.WriteFiles();
        if (_replica is null && Layout.Record.Read() is { Servers.Count: > 1 } record)
        {
            // The other replicas were removed just before this start, which would wait for their answers.
            Layout.Record.Write(record with { Servers = [.. record.Servers.Where(s => s.Name == _role.Options.NodeName)] });
        }

        try
        {
            await ServeAsync(hasData, stopping);
        }
        catch (Exception e) when (stopping.IsCancellationRequested && !_isActive
            && e is OperationCanceledException or RpcException { StatusCode: StatusCode.Cancelled })
        {
            // A standby is stopped within its start.
        }

        // A sleeping cluster needs no reserve, unless its disk is so full that the next start would be refused without one.
        if (new FileInfo(Layout.StoreReserve) is { Exists: true, Length: > 0 } reserve
            && new DriveInfo(Layout.DataDir).AvailableFreeSpace > 1L << 30)
        {
            reserve.Delete();
        }
    }

    public void Dispose()
    {
        _external?.Dispose();
        _egress.Dispose();
        _volumes.Dispose();
        _backingUp.Dispose();
        _copying.Dispose();
    }

    private async Task ServeAsync(bool hasData, CancellationToken stopping)
    {
        Task<IAsyncDisposable> OpenPortAsync() => TenantPort.StartAsync(
            new IPEndPoint(IPAddress.Parse(_settings.BindAddress), _settings.Ports.State), _settings.Keys.Token, AnswerAsync);
        await using ClusterHost host = new(_role);
        await using IAsyncDisposable? early = _replica is null ? null : await OpenPortAsync();
        if (_replica is not null)
        {
            await _replica.PrepareAsync(hasData, stopping);
        }

        await host.StartAsync(stopping);
        string[] holders = [];
        if (_groups.HasAny)
        {
            ApiServerWait server = new(_role);
            await server.AsAdministratorAsync(async api => holders = await PodGroups.ReadHoldersAsync(api, stopping), stopping);
        }

        lock (_gate)
        {
            _groups.Load(_replica?.Order.Nodes, holders);
            StartParts();
            _isActive = true;
        }

        await using (early is null ? await OpenPortAsync() : null)
        {
            await host.WaitAsync(stopping);
        }

        // A fork or a restore of a deleted Cluster reads only the backups. Replicas that stop together have no quorum for this.
        if (_replica is null)
        {
            using CancellationTokenSource late = new(LastBackupMax, _time);
            await SaveAllAsync(late.Token);
        }
    }

    private async Task PrepareAsync(CancellationToken stopping)
    {
        void WriteKubeconfig(string part, string user) => PrivateFile.Write(Layout.ConfFile(part + ".kubeconfig"),
            Encoding.UTF8.GetBytes(_role.Certificates.KubeconfigOf(user, [])), durable: false);
        ApiServerWait server = new(_role);
        await server.EnsureAsync(async client =>
        {
            await _invitation.PrepareAsync(client, new Uri($"https://{_role.Options.TlsNames[0]}"), stopping);
            return IsFork || Provider is not null ? await ClusterSimulation.EnsureRightsAsync(client, stopping) : null;
        }, stopping);
        if (_role.Options.Runs("history"))
        {
            WriteKubeconfig("story", ClusterUsers.Story);
        }

        if (_applications is not null)
        {
            WriteKubeconfig("ingress", ClusterUsers.Ingress);
            await server.EnsureAsync(client => ClusterIngress.EnsureAsync(client, [], stopping), stopping);
        }
    }

    private void Hear(TenantOrder order)
    {
        lock (_gate)
        {
            if (order.IsOfRouter && _hasHeardManager)
            {
                return;
            }

            _replica?.Hear(order);
            _applications?.Hear(order);
            if (order.IsOfRouter)
            {
                return;
            }

            _hasHeardManager = true;
            _access.Rotate(order.Generation);
            if (!_isActive)
            {
                _groups.Remember(order.Nodes);
            }

            string file = Layout.ConfFile(ClusterState.HostedSpecName);
            if (Bucket.Length > 0 && order.Spec.Length > 0 && (!File.Exists(file) || File.ReadAllText(file) != order.Spec))
            {
                PrivateFile.Write(file, Encoding.UTF8.GetBytes(order.Spec));
            }
        }
    }

    private void StartParts()
    {
        string KubeconfigOf(string user) => $"--kubeconfig={Layout.ConfFile(user + ".kubeconfig")}";
        if (IsFork)
        {
            _role.Parts.Start("copied-nodes", Components.SimulatedNodes,
                () => [KubeconfigOf("simulated-nodes"), "--copies", "--bind-claims"],
                startsAgain: true);
        }

        if (_applications is { } applications)
        {
            _role.Parts.Start(TenantApplications.Part,
                (args, _, seed, logs, output, ending) => applications.RunAsync(args, seed, logs, output, ending),
                () => [KubeconfigOf("ingress")], startsAgain: true);
        }

        if (Provider is { } provider)
        {
            _role.Parts.Start("cluster-autoscaler",
                (args, time, seed, logs, output, ending) => AutoscalerCommand.RunAsync(provider, args, time, seed, logs, output, ending),
                () => [.. _role.Plan.Autoscaler().Where(static f => !f.StartsWith("--cloud-config", StringComparison.Ordinal))],
                startsAgain: true);
        }
    }

    /// <summary>A restore takes the latest backup of any replica, so a store that has never served makes none.</summary>
    private Duty BackupDuty(string name, string reason, Func<CancellationToken, Task> round) =>
        new(name, reason, BackupKeeper.RoundEvery, stopping => _replica is { AwaitsOthers: true } ? Task.CompletedTask : round(stopping));

    private async Task BackUpAsync(bool isRound, CancellationToken stopping)
    {
        await _backingUp.WaitAsync(stopping);
        try
        {
            await _backups.CatchUpAsync(stopping);
            if (isRound)
            {
                await _backups.SaveIfDueAsync(stopping);
            }
        }
        finally
        {
            _backingUp.Release();
        }
    }

    private async Task CopyAsync(bool isRound, CancellationToken stopping)
    {
        await _copying.WaitAsync(stopping);
        try
        {
            if (new BackupCopies(Layout, _time, _backups.OpenBucket) is var copies && !copies.GoTo(new Uri(Bucket)))
            {
                await copies.SetAsync(new Dictionary<string, string> { [IBucket.Place] = Bucket }, stopping);
            }

            long generation = _access.Generation;
            if (generation > _generationInBucket)
            {
                using IBucket bucket = _egress.OpenBucket(new Uri(Bucket), "backup");
                await new RotationMarks(bucket, _settings.Keys.Key).AddAsync(generation, stopping);
                _generationInBucket = generation;
            }

            if (!isRound)
            {
                _backups.HastenCopy();
            }

            await _backups.CopyIfDueAsync(stopping);
        }
        finally
        {
            _copying.Release();
        }
    }

    private async Task SaveAllAsync(CancellationToken stopping)
    {
        await BackUpAsync(isRound: false, stopping);
        if (Bucket.Length > 0)
        {
            await CopyAsync(isRound: false, stopping);
        }
    }

    private async Task<JsonObject?> AnswerAsync(string path, JsonElement body, CancellationToken cancellation)
    {
        switch (path)
        {
            case TenantState.StatePath:
                Hear(TenantOrder.Read(body));
                return (await ReadStateAsync(cancellation)).ToJson();
            case TenantState.KeysPath:
                return _replica?.SealKeys() ?? throw new HostingException("the first replica still runs alone");
            case TenantState.ShrinkPath:
                if (_replica is not null)
                {
                    await _replica.RemoveOthersAsync(cancellation);
                }

                return [];
            case TenantState.BackupPath:
                _replica?.RefuseIfStray();
                await BackUpAsync(isRound: false, cancellation);
                return [];
            case TenantState.CopyPath:
                _replica?.RefuseIfStray();
                try
                {
                    await _volumes.CopyLastAsync(_groups.Nodes, cancellation);
                }
                finally
                {
                    await SaveAllAsync(cancellation);
                }

                return [];
            case TenantState.InvitePath:
                JoinCommandLine join = await _invitation.MakeAsync(null, InvitationLife, cancellation);
                return new JsonObject { ["token"] = join.Token, ["hash"] = join.AuthorityHash };
            default:
                return null;
        }
    }

    private List<string> ListFaults()
    {
        Dictionary<string, string> duties = Duties.FaultsOf(Layout).ToDictionary(static f => f.Key, static f => f.Value.Why);
        if (_role.Postponed.Fault is { } postponed)
        {
            duties.TryAdd(PostponedSetup.DutyName, postponed);
        }

        // A duty's next step names commands of a server, which a tenant lacks.
        List<string> faults = [.. duties.Select(static f => $"{f.Key}: {f.Value}")];
        if (duties.ContainsKey(StoreRoom.DutyName))
        {
            faults.Add("delete objects, or raise spec.memory and spec.storageMax");
        }

        string?[] ofParts = [_external?.Fault, _access.Fault, _applications?.Fault];
        return [.. faults, .. ofParts.OfType<string>()];
    }

    private async Task<TenantState> ReadStateAsync(CancellationToken cancellation)
    {
        static string Format(DateTimeOffset? time) => time is { } at ? KubeTime.Format(at) : "";
        bool isStandby = _replica is not null && !_isActive;
        string notReady = isStandby ? await _replica!.WhyNotAsync(cancellation) : "";
        List<string> faults = ListFaults();
        DateTimeOffset? wake = null;
        long storeBytes = 0;
        NodeVolume[] volumes = [];
        string[]? holders = null;
        try
        {
            if (!isStandby)
            {
                // A consistent list shows that both the API server and the store serve.
                KubeList jobs = await _role.Api.UseAsync(api => api.ListAsync(Resources.CronJobs, "", cancellation));
                wake = NextRun(jobs.Items, _time.GetUtcNow());
            }

            if (!isStandby && _groups.HasAny)
            {
                KubeList all = await _role.Api.UseAsync(api => api.ListAsync(Resources.PersistentVolumes, "", cancellation));
                volumes = _groups.VolumesOf(all.Items, IsFork);
                holders = PodGroups.HoldersOf(all.Items);
            }

            if (notReady.Length == 0)
            {
                StatusResponse status = await _role.Store.UseAsync(store => StoreMembers.StatusAsync(store, cancellation));
                faults.AddRange(status.Errors.Select(static e => "the store refuses writes: " + e.Trim()));
                storeBytes = status.DbSizeInUse;
            }
        }
        catch (Exception e) when (Polling.IsTransient(e, cancellation))
        {
            notReady = $"the {(isStandby ? "store" : "API server")} does not serve: {Polling.Reason(e)}";
        }

        DateTimeOffset? backup = BackupKeeper.List(Layout).Max(static f => ClusterBackup.TimeOf(f.Name));
        return new TenantState(notReady, string.Join('\n', faults), Format(backup), Format(wake), _groups.Nodes)
        {
            IsStandby = isStandby,
            HasStore = _replica is { HasStore: true },
            Generation = _access.Generation,
            Volumes = volumes,
            Holders = holders is { Length: <= HoldersMax } ? holders : null,
            Use = _meter.Read(storeBytes),
        };
    }
}

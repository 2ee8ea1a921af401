using System.Net;
using System.Runtime.InteropServices;
using Kapell.Base;
using Kapell.Etcd.Files.Backups;
using Kapell.Etcd.Files.Snapshots;
using Kapell.Etcd.Files.Takeover;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Server.Commands;
using Kapell.Etcd.Server.Comparison;
using Kapell.Etcd.Server.Discovery;
using Kapell.Etcd.Server.Embedded;
using Kapell.Etcd.Server.Flags;
using Kapell.Etcd.Server.Hosting;
using Kapell.Etcd.Server.Http;
using Kapell.Etcd.Server.Logging;
using Kapell.Etcd.Server.Metrics;
using Kapell.Etcd.Server.Peers;
using Kapell.Etcd.Server.Services;
using Kapell.Mvcc.Values;
using Kapell.Storage;
using Kapell.Storage.Memory;
using Kapell.Transport.Tls;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Server;

/// <summary>
/// The <c>etcd</c> component: one member of the store. Exit codes: 0 after a requested stop, 1 if it cannot run, 2 if the command line
/// cannot be parsed. As in etcd, contradictory flags and invalid variables or files give 1.
/// </summary>
public static class EtcdCommand
{
    /// <summary>The exit code inside another process if the member must join anew, because its log lacks committed entries.</summary>
    public const int LogIsOutdated = 3;

    /// <summary>The exit code inside another process if the member must be replaced, because its data is damaged.</summary>
    internal const int DataIsDamaged = 4;

    private const long RemainsMin = 32 << 20;
    private const int Failed = 1;
    private const int BadFlags = 2;
    private const int PeerSilenceElections = 2;
    private static readonly TimeSpan JoinPatience = TimeSpan.FromSeconds(5);

    /// <summary>Runs a member in a process with other components, using their logger factory. Returns the exit code.</summary>
    public static Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping) =>
        RunAndSignalAsync(args, time, seed, logs, output, null, stopping);

    /// <summary>Runs a member as <c>RunAsync</c> does, and calls <paramref name="listening"/> once its client port is open.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public static Task<int> RunAndSignalAsync(IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs,
        TextWriter output, Action? listening, CancellationToken stopping) =>
        RunAsync(args, null, time, new Prng(seed), _ => logs, (output, output), listening, null, stopping);

    /// <summary>Runs a member as <c>RunAsync</c> does, for a program that manages its membership.</summary>
    internal static Task<int> RunEmbeddedAsync(IReadOnlyList<string> args, Embedding embedding, TimeProvider time, ulong seed,
        ILoggerFactory logs, TextWriter output, CancellationToken stopping) =>
        RunAsync(args, null, time, new Prng(seed), _ => logs, (output, output), null, embedding, stopping);

    /// <summary>Runs a member, gateway or gRPC proxy as the whole process, logging as its flags specify. Returns the exit code.</summary>
    public static async Task<int> RunAloneAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, TextWriter stdout, TextWriter stderr, CancellationToken stopping)
    {
        if (args.Count > 0 && args[0] is "gateway" or "grpc-proxy")
        {
            string[] rest = [.. args.Skip(1)];
            return args[0] == "gateway"
                ? await GatewayCommand.RunAsync(rest, time, new Prng(seed), (stdout, stderr), stopping)
                : await GrpcProxyCommand.RunAsync(rest, time, new Prng(seed), (stdout, stderr), stopping);
        }

        EtcdLogs? logs = null;
        try
        {
            int code = await RunAsync(
                args, Environment.GetEnvironmentVariables().Keys.Cast<string>(), time, new Prng(seed),
                settings => logs = new EtcdLogs(settings, time, stdout, stderr), (stdout, stderr), null, null, stopping);
            return code is LogIsOutdated or DataIsDamaged ? Failed : code;
        }
        finally
        {
            logs?.Dispose();
        }
    }

    private static async Task<int> RunAsync(
        IReadOnlyList<string> args, IEnumerable<string>? variables, TimeProvider time, Prng prng, Func<LogSettings, ILoggerFactory> logging,
        (TextWriter Out, TextWriter Error) console, Action? listening, Embedding? embedding, CancellationToken stopping)
    {
        EtcdFlags flags = new();
        EtcdOptions options;
        ILoggerFactory logs;
        try
        {
            flags.Parse(args, Environment.GetEnvironmentVariable, variables);
            if (flags.HelpWanted || flags.VersionWanted)
            {
                console.Out.WriteLine(flags.HelpWanted ? flags.Help() : VersionText());
                return 0;
            }

            // Validate all settings before touching the data directory.
            options = flags.ToOptions() with { Embedding = embedding };
            TlsSettings.Load(options.Tls);
            logs = logging(flags.Logs());
        }
        catch (FlagException e) when (!flags.LineIsRead)
        {
            console.Error.WriteLine($"etcd: {e.Message} (see etcd --help)");
            return BadFlags;
        }
        catch (Exception e) when (e is FlagException or IOException or UnauthorizedAccessException)
        {
            console.Error.WriteLine($"etcd: error verifying flags, {e.Message.TrimEnd('.')}. See 'etcd --help'.");
            return Failed;
        }

        try
        {
            int code = await ServeAsync(options, time, prng, logs, console.Error, listening, stopping);
            ServerLog.Closed(logs.CreateLogger("etcd"), options.Name, options.DataDirectory);
            return code;
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            return 0;
        }
        catch (MemberRemovedException e)
        {
            ServerLog.Removed(logs.CreateLogger("etcd"), e.Message);
            return 0;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException or FlagException)
        {
            if (listening is not null && ExitCodeOf(e) == DataIsDamaged)
            {
                ServerLog.Notice(logs.CreateLogger("etcd"), e.Message); // A server that goes on refers to this log.
            }

            console.Error.WriteLine($"etcd: {e.Message}");
            return ExitCodeOf(e);
        }
    }

    private static int ExitCodeOf(Exception failure) => failure switch
    {
        Raft.OutdatedLogException => LogIsOutdated,
        CorruptLogException or DamagedValueException or MemberDiffersException or LostDataException => DataIsDamaged,
        _ => Failed,
    };

    private static void Announce(EtcdOptions options, ILogger logger)
    {
        foreach (string notice in options.Notices)
        {
            ServerLog.Notice(logger, notice);
        }

        ServerLog.Starting(
            logger, EtcdVersion.Server, options.Name, options.DataDirectory, options.SnapshotCount,
            CheckpointScheduler.BytesBetween(0) >> 20,
            options.Retention.Entries,
            Math.Min(options.Retention.Entries, options.Retention.EntriesAlone), options.HeartbeatMilliseconds,
            options.ElectionMilliseconds,
            options.Limits.QuotaBytes, "write-only");
    }

    private static async Task<int> ServeAsync(EtcdOptions options, TimeProvider time, Prng prng, ILoggerFactory logs, TextWriter output,
        Action? listening, CancellationToken stopping)
    {
        ILogger logger = logs.CreateLogger("etcd");
        IDisk bare = options.UnsafeNoFsync ? new UnsyncedDisk(new FileDisk()) : new FileDisk();
        bare.CreateDirectory(options.DataDirectory);
        using DirectoryLock directoryLock = DirectoryLock.Acquire(options.DataDirectory);
        DiskReserve? reserve = options.UnsafeNoFsync ? null
            : new DiskReserve(bare, options.DataDirectory, time, logger)
            {
                StepBytes = 2L * options.SegmentBytes,
                LookEvery = TimeSpan.FromMilliseconds(Math.Clamp(options.ElectionMilliseconds, 1000, 5000)),
            };
        IDisk disk = reserve is null ? bare : new ReservingDisk(bare, reserve.GiveUp);
        Announce(options, logger);
        options = WithOwnCertificates(options, time);
        ReplicaSettings settings = new()
        {
            DataDirectory = options.DataDirectory,
            DedicatedWalDirectory = options.WalDirectory,
            SegmentBytes = options.SegmentBytes,
            PreVote = options.PreVote,
            TickMilliseconds = options.HeartbeatMilliseconds,
            ElectionTicks = options.ElectionMilliseconds / options.HeartbeatMilliseconds,
            QuotaBytes = options.Limits.QuotaBytes,
            Retention = options.Retention with
            {
                Bytes = options.Memory.Share(64, options.Retention.Bytes),
                BytesForLaggingMax = options.Memory.Share(16),
            },
            MemoryBytes = options.Memory.Bytes,
            ForceNewCluster = options.ForceNewCluster,
            LeaseCheckpoints = options.LeaseCheckpoints,
            PromoteLearnersAfter = options.Membership.PromoteLearnersAfter,
            Voters = options.Membership.Voters,
            ReplaceVoterAfter = options.Membership.ReplaceVoterAfter,
            LearnersMax = options.Membership.LearnersMax,
            SlowApplyAfter = options.SlowApplyAfter,
            RecordsRaft = options.RecordsRaft,
            StepsRaft = options.StepsRaft,
            FollowsEtcd = options.Membership.EtcdPeerUrls.Count > 0,
        };
        ValueScrubber scrubber = new(time);
        FileScrubber files = new(disk, settings, time, logger);
        ValueFolder values = new(disk, settings.CheckpointDirectory, options.ValuesInMemoryBytes ?? options.Memory.ValueBytes)
        {
            Beside = static sync => Task.Factory.StartNew(sync, default, TaskCreationOptions.LongRunning, TaskScheduler.Default),
            RequestBytesMax = options.Memory.Share(16, 512 << 20),
            Damaged = damage =>
            {
                ServerLog.ValueDamaged(logger, damage);
                scrubber.Wake();
                files.Wake();
            },
        };
        settings = settings with { Values = values };
        await Task.Run(() => EtcdTakeover.Run(disk, settings, logger), stopping);
        TlsSettings? peerTls = TlsSettings.Load(options.PeerTls);
        if (peerTls is not null)
        {
            peerTls.Refused = (subject, reason) => ServerLog.CertificateRefused(logger, subject, reason);
            peerTls.Unreadable = (file, reason) => ServerLog.CertificateUnreadable(logger, file, reason);
        }

        HttpClient peers = PeerClient.Create(peerTls, TimeSpan.FromMilliseconds(options.ElectionMilliseconds * PeerSilenceElections),
            LocalAddress(options, logger));
        if (!ReplicaLoader.IsThere(disk, settings))
        {
            options = await DiscoverAsync(options, time, prng.Split(), logger, stopping);
            settings = settings with { Founding = await FoundAsync(options, peers, time, logger, stopping) };
            if (settings.Founding.Members.Count > 0)
            {
                FoundingToken.Write(disk, options.DataDirectory, options.ClusterToken);
            }
        }
        else
        {
            FoundingToken.Verify(disk, options.DataDirectory, options.ClusterToken);
        }

        using GarbageWatch? garbage = options.GuardsMemory ? new GarbageWatch(options.Memory, time) : null;
        LoadedReplica loaded = await Task.Run(() => ReplicaLoader.Load(disk, settings, prng.Split()), stopping);
        ServerLog.Loaded(logger, options.DataDirectory, loaded.Story);
        await using ReplicaHost host = new(loaded, disk, settings, options.SnapshotCount, time, prng.Split(), logger)
        {
            Reserve = reserve,
            BecameOnlyVoter = files.Wake, // No majority could replace this member if its next start found damage.
            StopsIfCorrupt = options.Membership.StopsIfCorrupt,
        };
        PeerContext context = new(loaded.Replica.ClusterId, loaded.Replica.Raft.Id.Value, options.InitialAdvertisePeerUrls, peers, host,
            time, logger)
        {
            OtherAddresses = options.Membership.PeerAddressesFile is { Length: > 0 } others ? new PeerAddressFile(others, logger) : null,
            Redirect = options.Embedding?.PeerUrls ?? (static (_, urls) => urls),
            Etcd = EtcdPeersOf(options.Membership, loaded.Replica.ClusterId, prng, logger),
        };
        await using PeerTransport transport = new(context, disk, settings.CheckpointDirectory, values);
        transport.Snapshots.Damaged = () =>
        {
            files.Wake();
            return LeadershipTransfer.BeforeStoppingAsync(host.Shared, transport.IsConnected);
        };
        host.Connect(transport);
        loaded.Replica.Applier.Tokens.Lifetime = options.Auth.SimpleTokenLifetime;
        SnapshotReceiver receiver = new(disk, settings.CheckpointDirectory, loaded.Replica.ClusterId, host.Times, time)
        {
            // With its index and the unused ends of its pages, a store takes up to three times the size of its checkpoint.
            HasMemoryFor = bytes => 3 * bytes <= options.Memory.RoomNow(),
            Values = values,
        };
        receiver.CleanUp();
        LeaderCalls leader = new(host.Client, host.Shared, transport, prng.NextUInt64());
        MembershipRules rules = new(host.Client, host.Shared, options.StrictReconfigCheck, transport.ConnectedFor,
            prng.Split()) { VotersMin = options.Membership.VotersMin };
        await using PeerServer peerServer =
            await PeerServer.StartAsync(options.ListenPeerUrls, options.ReusesPorts, peerTls,
                options.PeerTls.ChecksCallerAddress ? ClientSanCheck.OfMachine(time) : null, host, transport, receiver, leader, logs,
                stopping);
        await using BackupKeeper? backups = options.Backups is { } kept
            ? new BackupKeeper(disk, kept, options.DataDirectory, host.Client, host.Shared, logger)
            : null;
        host.Follower = backups;
        host.Start();
        backups?.Start();
        using EmbeddedMember embedded =
            new(host.Shared, host.Reserve, settings.LearnersMax, TimeSpan.FromMilliseconds(options.ElectionMilliseconds))
            {
                RoomBefore = options.QuotaFollowsMemory ? new MemoryGuard(options.Memory, time, logger).RoomBefore : null,
            };
        options.Embedding?.Started(embedded);
        ComparisonState comparison = new();
        if (options.InitialCorruptCheck)
        {
            await InitialComparison.RunAsync(host.Shared, new PeerComparison(host.Shared, transport, connected: false),
                loaded.HardState.Commit, logger, stopping);
        }

        ValueRepair repair = new(read => host.Shared.WhileUnchanged(() => read(host.Shared.Store)),
            new PeerComparison(host.Shared, transport, connected: true), logger);
        SnapshotFiles snapshots = new(disk, Path.Combine(options.DataDirectory, "member", "outgoing"));
        TaskCompletionSource opened = new(TaskCreationOptions.RunContinuationsAsynchronously);
        await using EtcdServer server = await EtcdServer.StartAsync(transport.Context.Etcd, options, host,
            new PeerMetrics(transport, receiver), backups, snapshots, leader, rules, comparison, repair, files, prng.Split(), logs,
            opened.Task, stopping);
        ServerLog.Serving(logger, string.Join(", ", options.ListenClientUrls));
        listening?.Invoke();
        ComparisonLoop comparing = new(host.Client, host.Shared, new PeerComparison(host.Shared, transport, connected: true), comparison,
            options.ComparisonInterval, logger)
        {
            Stop = host.StopsIfCorrupt ? new CorruptMemberStop(host.Shared, transport) : null,
        };
        AutoCompactor compactor = new(host.Client, host.Shared, options, logger);
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        Task loops = Supervisor.RunAllAsync(
        [
            running => AnnounceAsync(host, options, opened, logger, running), compactor.RunAsync, comparing.RunAsync,
            running => reserve?.RunAsync(() => host.CheckpointBytes, running) ?? Task.CompletedTask,
            running => scrubber.VerifyAsync(host.Shared, running), running => scrubber.RepairAsync(repair, running),
            running => files.RunAsync(host, values.Copies, running),
            running => Task.Delay(Timeout.InfiniteTimeSpan, time, running),
        ], ending.Token);
        await Task.WhenAny(Task.Delay(Timeout.InfiniteTimeSpan, time, ending.Token), loops, host.Ended);
        ServerLog.Closing(logger, options.Name, options.DataDirectory);
        if (!host.Ended.IsCompleted)
        {
            await LeadershipTransfer.BeforeStoppingAsync(host.Shared, transport.IsConnected);
            if (!options.UnsafeNoFsync && (listening is not null || options.Embedding is not null))
            {
                await files.BeforeStoppingAsync(host, values.Copies);
            }
        }

        await ending.CancelAsync();
        await loops;
        if (stopping.IsCancellationRequested || await host.Ended is not { } cause)
        {
            return 0;
        }

        if (cause is MemberRemovedException)
        {
            ServerLog.Removed(logger, cause.Message);
            return 0;
        }

        ServerLog.Failed(logger, cause);
        output.WriteLine($"etcd: {cause.Message}");
        return ExitCodeOf(cause);
    }

    /// <summary>
    /// Publishes the member's attributes, opens the client port and logs the readiness lines that tools and etcd's tests wait for. The
    /// delay is deliberate: just after a start, a member's state may be older than what it served before.
    /// </summary>
    /// <remarks>etcd: server/embed/serve.go ReadyNotify</remarks>
    private static async Task AnnounceAsync(ReplicaHost host, EtcdOptions options, TaskCompletionSource opened, ILogger logger,
        CancellationToken stopping)
    {
        Task<bool> publishing = MemberAttributes.PublishAsync(host, options, stopping);
        Task late = Task.Delay(JoinPatience, host.Shared.Time, stopping);
        if (await Task.WhenAny(publishing, late) == late && !stopping.IsCancellationRequested && MemberAttributes.AreKnown(host.Shared))
        {
            // Unlike in etcd, a partitioned member still serves serializable reads.
            ServerLog.ServesAlone(logger, JoinPatience.TotalSeconds);
            opened.TrySetResult();
        }

        if (!await publishing)
        {
            opened.TrySetException(EtcdError.Stopped.ToException());
            _ = opened.Task.Exception; // Marks the exception as observed, in case the task is never awaited.
        }
        else
        {
            CollectWhatTheStartLeft();
            opened.TrySetResult();
            ServerLog.Published(logger, $"{host.Shared.Header.MemberId:x}", options.Name, string.Join(',', options.AdvertiseClientUrls),
                $"{host.Shared.Header.ClusterId:x}");
            ServerLog.Capabilities(logger, EtcdVersion.ClusterShort);
            ServerLog.ReadyToServe(logger);
            ServerLog.NotifyReady(logger);
        }
    }

    /// <summary>
    /// Collects the garbage from replaying the log, up to hundreds of megabytes, before the collection could stall clients.
    /// </summary>
    private static void CollectWhatTheStartLeft()
    {
        if (GC.GetTotalMemory(forceFullCollection: false) > RemainsMin)
        {
            GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
        }
    }

    // etcd: server/embed/config.go InferLocalAddr
    private static IPAddress? LocalAddress(EtcdOptions options, ILogger logger)
    {
        if (!options.CallsFromAdvertised)
        {
            return null;
        }

        IPAddress? address = PeerAddress.CallingAddress(options.InitialAdvertisePeerUrls);
        if (address is null)
        {
            ServerLog.NoLocalAddress(logger, string.Join(',', options.InitialAdvertisePeerUrls));
        }
        else
        {
            ServerLog.LocalAddress(logger, address.ToString());
        }

        return address;
    }

    // etcd: server/embed/config.go ClientSelfCert, PeerSelfCert
    private static EtcdOptions WithOwnCertificates(EtcdOptions options, TimeProvider time)
    {
        string fixtures = Path.Combine(options.DataDirectory, "fixtures");
        ServerTls Own(string name, IEnumerable<string> urls, ServerTls rules) =>
            AutoTls.Ensure(Path.Combine(fixtures, name), urls, options.SelfSignedYears, rules, time.GetUtcNow());
        return options with
        {
            Tls = options.AutoTls ? Own("client", options.ListenClientUrls.Concat(options.AdvertiseClientUrls), options.Tls) : options.Tls,
            PeerTls = options.PeerAutoTls ? Own("peer", options.ListenPeerUrls.Concat(options.InitialAdvertisePeerUrls), options.PeerTls)
                : options.PeerTls,
        };
    }

    /// <summary>Returns the options with the initial cluster from the discovery service or DNS, if either is configured.</summary>
    private static async Task<EtcdOptions> DiscoverAsync(
        EtcdOptions options, TimeProvider time, Prng prng, ILogger logger, CancellationToken stopping)
    {
        IReadOnlyList<InitialMember>? found = null;
        if (options.Discovery is { } service)
        {
            found = await new DiscoveryService(service, time, logger).JoinAsync(options.Name, options.InitialAdvertisePeerUrls, stopping);
            options = options with { ClusterToken = service.Token };
        }
        else if (options.DiscoveryDomain.Length > 0)
        {
            found = await new SrvDiscovery(DnsClient.OfMachine(prng, time), time).FoundersAsync(
                options.DiscoveryDomain, options.DiscoveryServiceName, options.Name, options.InitialAdvertisePeerUrls, stopping);
        }

        if (found is null)
        {
            return options;
        }

        ServerLog.Discovered(logger, string.Join(',', found.Select(static m => $"{m.Name}={m.Url}")));
        return found.Any(m => m.Name == options.Name) ? options with { InitialCluster = found } : throw new InvalidDataException(
            $"couldn't find local name \"{options.Name}\" in the initial cluster configuration that was discovered: none has the address "
                + $"of {string.Join(',', options.InitialAdvertisePeerUrls)}");
    }

    private static EtcdPeers? EtcdPeersOf(MembershipSettings settings, ulong cluster, Prng prng, ILogger logger)
    {
        if (settings.EtcdPeerUrls.Count == 0)
        {
            return null;
        }

        EntryTranslator entries = new(cluster, "the leader's log") { LearnersMax = settings.LearnersMax, KeepsIds = true };
        return new EtcdPeers(new MessageTranslator(entries, prng.NextUInt64(), kind => ServerLog.Notice(
            logger, $"dropped a request ({kind}): while etcd leads, change users, roles and members through one of etcd's members")));
    }

    private static async Task<Founding> FoundAsync(EtcdOptions options, HttpClient peers, TimeProvider time, ILogger logger,
        CancellationToken stopping)
    {
        if (options.Membership.EtcdPeerUrls.Count > 0)
        {
            return await ClusterJoin.FollowingAsync(options, peers, time, reason => ServerLog.Notice(logger, reason), stopping);
        }

        if (options.JoinsExisting)
        {
            ClusterJoin.RefuseLostLog(options.DataDirectory);
            return await ClusterJoin.ExistingAsync(options, peers, stopping);
        }

        Founding founding = ClusterJoin.New(options);
        await ClusterJoin.RefuseSecondLifeAsync(options, founding, peers, stopping);
        return founding;
    }

    // The same four lines that etcd prints.
    // etcd: server/etcdmain/etcd.go
    private static string VersionText() =>
        $"etcd Version: {EtcdVersion.Server}\nGit SHA: Kapell\nGo Version: none ({RuntimeInformation.FrameworkDescription})\n"
        + $"Go OS/Arch: {Platform.GoName}/{RuntimeInformation.ProcessArchitecture.ToString().ToLowerInvariant()}";
}

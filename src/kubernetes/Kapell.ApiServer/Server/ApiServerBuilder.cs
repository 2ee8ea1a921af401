using Kapell.ApiServer.Admission;
using Kapell.ApiServer.Admission.Extensions;
using Kapell.ApiServer.Aggregation;
using Kapell.ApiServer.Audit;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.FlowControl;
using Kapell.ApiServer.History;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.ServiceAllocation;
using Kapell.ApiServer.Storage;
using Kapell.ApiServer.Storage.Encryption;
using Kapell.ApiServer.Subresources;
using Kapell.ApiServer.Tracing;
using Kapell.ApiServer.Transport;
using Kapell.ApiServer.Tunnels;
using Kapell.ApiServer.UsageMetrics;
using Kapell.ApiServer.Verbs;
using Kapell.Base;
using Kapell.Etcd.Client;
using Kapell.Etcd.Rpc.Shortcut;
using Kapell.Kinds.Resources.AdmissionRegistration;
using Kapell.Machinery;
using Kapell.Machinery.Settings;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Server;

/// <summary>
/// Builds the API server: the one place that names its store, authenticators, authorizers,
/// admission plugins, endpoints and background tasks.
/// </summary>
internal static class ApiServerBuilder
{
    private static readonly string[] GroupsWrittenAtStart = ["rbac.authorization.k8s.io", "scheduling.k8s.io",
        "flowcontrol.apiserver.k8s.io"];

    /// <param name="seed">Seeds all random numbers except secrets.</param>
    /// <param name="connect">Creates the clients for <c>--etcd-servers-overrides</c>. Null: normal network clients.</param>
    public static ServerInstance Build(ServerOptions options, IEtcdClient etcd, TimeProvider time, ulong seed, ILoggerFactory logs,
        IBackendNetwork network, Func<IReadOnlyList<string>, IEtcdClient>? connect = null)
    {
        ILogger log = logs.CreateLogger("Kapell.ApiServer");
        Readiness readiness = new(time);
        ServerParts parts = new() { Traces = TracesOf(options) };
        ServerMeter meter = new();
        // The server itself reads kinds that are switched off for clients: roles, quotas, webhooks.
        ResourceSet resources = new([.. BuiltinResources.All, .. BuiltinResources.Beta.Where(options.RuntimeConfig.Serves)]);
        IReadOnlyList<ResourceDefinition> builtin = [.. resources.All.Where(options.RuntimeConfig.Serves)];
        foreach (string unknown in options.RuntimeConfig.Unknown([.. BuiltinResources.All, .. BuiltinResources.Beta]))
        {
            HttpLog.UnknownApi(log, unknown);
        }

        List<KmsProvider> plugins = [];
        WriterLog writers = new(time);
        StorageMetrics storageMetrics = new(meter, time);
        StorageEncryption? seals = Seals(options, plugins, time, log);
        EtcdStorage Open(IEtcdClient client)
        {
            client = parts.Traces is { } traces ? new TracedStore(client, traces) : client;
            return new EtcdStorage(client, options.EtcdPrefix, new LeaseManager(client, time, options.LeaseReuseSeconds), options.EventTtl,
                storageMetrics, time, seals, writers);
        }

        EtcdStorage storage = Open(etcd);
        storage.Renewals = options.CoalescesLeaderRenewals ? new LeaderRenewals(storage, options.AdvertiseAddress, time) : null;
        StoreMirror mirror = new(storage, resources, time, log);
        mirror.WholeBytesMax = options.WholeBytesMax ?? mirror.WholeBytesMax;
        Compactor compactor = new(etcd, options.EtcdCompactionInterval, time, log)
        {
            LastChange = options.CoalescesLeaderRenewals ? () => mirror.LastChange : null,
        };
        Prng random = new(seed);
        CatalogueSource? catalogue = null;
        IEnumerable<KubeObject> Cached(string plural, string space = "") =>
            mirror.For(resources.All.First(r => r.Plural == plural)).Snapshot(0).Items.Range(space)
                .Select(static item => item.ToKubeObject());
        ServiceEndpoints endpoints = new(space => Cached("endpointslices", space));
        NodeTunnels tunnels = new(time);
        parts.Paths.Add(tunnels);
        network = new TunnelNetwork(tunnels, options.UsesOnlyTunnels ? null : network, () => Cached("nodes"), () => Cached("services"),
            endpoints, time);
        options.Hooks?.Network = network;
        ServerContext context = new()
        {
            Served = () => catalogue?.Current.Resources ?? resources,
            Options = options, Store = new ObjectStore(storage, mirror, time), Resources = resources, Time = time,
            Seed = random.NextUInt64(), Logs = logs,
            Network = network, Meter = meter, DamagedKeys = definition => mirror.For(definition).DamagedKeys,
        };
        parts.OtherStores.AddRange(OtherStores.Add(parts, context, storage, mirror,
            servers => Open(connect?.Invoke(servers) ?? Connect(options, servers, time))));
        ObjectCounts.Publish(meter, mirror, context.Served);
        meter.DeletedResources = () => mirror.StorageKeys.Except(context.Served().All.Select(static r => r.StorageKey));
        Mirrors mirrors = new(context, parts);
        IAuthorizer authorizer = AddSecurity(parts, context, mirrors);
        AddAudit(parts, context);
        parts.Subresources.Add(new ComponentStatusEndpoint(
            cancellation => readiness.StoreHealthAsync(etcd, options.EtcdCheckTimeouts.Live, cancellation), context.Store, network, time));
        ResourceDefinition services = resources.All.First(r => r is { Group: "", Plural: "services" });
        storage.Converter = new VersionConverter(new WebhookClient(
            (key, _) => ValueTask.FromResult(mirror.For(services).Get(key.ToString())?.ToKubeObject()), network, time));
        catalogue = new CatalogueSource(builtin, parts.Subresources);
        PastHandler past = AddHistory(parts, context, authorizer, storage, seals, writers);
        parts.Paths.AddRange(OpenApiEndpoint.All(() => catalogue.Current.OpenApi, time));
        parts.Paths.AddRange(options.Pages is { } pages ? pages.Paths.Select(path => new PageEndpoint(path, pages)) : []);
        CrdController definitions = AddDefinitions(parts, context, catalogue, storage, mirror, log);
        KubeletTransport others = new(options, network);
        AggregationProxy proxy = new(others, key => mirror.For(services).Get(key.ToString())?.ToKubeObject(), time)
        {
            RejectsRedirects = options.RejectsAggregatedRedirects,
            Endpoints = options.AggregatorRouting ? endpoints : null,
        };
        ApiServiceController aggregation = new(context.Store, catalogue, proxy, new AvailabilityMetrics(meter), time);
        parts.Background.Add(("apiservice-keeper", async stopping =>
        {
            await mirror.WaitForAsync(1, Timeout.InfiniteTimeSpan, stopping);
            await definitions.WaitForFirstAsync(stopping); // otherwise the CRDs' APIServices would be deleted as unused
            await aggregation.RunAsync(stopping);
        }));
        readiness.Expect([.. parts.PostStartHooks.Select(h => h.Name), "bootstrap-controller"]);
        Bootstrap bootstrap = new(context, mirror,
            options is { KeepsEndpoints: true, AdvertiseAddress.Length: > 0 }
                ? new ServerAddresses(etcd, options.EtcdPrefix, options.AdvertiseAddress) : null);
        AdmissionChain admission = new(parts.Admission);
        Lock draws = new();
        int Below(int max)
        {
            lock (draws)
            {
                return random.NextInt(0, max);
            }
        }

        double Share()
        {
            lock (draws)
            {
                return random.NextDouble();
            }
        }

        Decoder decoder = new(BuiltinSchemas.Set);
        ListReader lists = new(storage, mirror);
        ResourceHandler handler = new(
            new GenericRegistry(authorizer, admission, storage, mirror, new FieldOwnership(BuiltinSchemas.Set), context.Served, Below),
            new Deletion(admission, storage, mirror), new DamagedDeletion(authorizer, storage, () => Cached("persistentvolumes")),
            storage, mirror, lists, new WatchStream(storage, mirror, lists, catalogue.RetirementOf, time), decoder,
            new PatchEngine(decoder), options, time, Share);
        HealthCheck ping = new("ping", _ => Task.FromResult<string?>(null));
        IEnumerable<HealthCheck> Stores(TimeSpan patience) => parts.OtherStores.Prepend(etcd).Select((store, i) => new HealthCheck(
            i == 0 ? "etcd" : $"etcd-override-{i - 1}", cancellation => readiness.StoreHealthAsync(store, patience, cancellation)));
        HealthCheck sync = new("informer-sync", _ => Task.FromResult(mirror.Fault));
        HealthCheck hooks = new("poststarthooks", _ => Task.FromResult(readiness.HooksPending()));
        HealthCheck shutdown = new("shutdown", _ => Task.FromResult(readiness.Shutdown()));
        HealthCheck[] keys = plugins.Count == 0 ? []
            : [new("kms-providers", _ =>
                Task.FromResult(plugins.Find(static p => p.Fault is not null) is { } ill ? $"{ill.Name}: {ill.Fault}" : null))];
        parts.Background.AddRange(plugins.Select(static p => ($"kms-provider-{p.Name}", (Func<CancellationToken, Task>)p.RunAsync)));
        HealthCheck logged = ping with { Name = "log" }; // upstream checks that its log buffer is flushed; here there is no such buffer
        HealthCheck caches = new("watch-cache", new CacheHealth(mirror, mirrors.All, time).CheckAsync);
        HealthEndpoints health = new([ping, logged, .. Stores(options.EtcdCheckTimeouts.Live), .. keys, caches],
            [ping, logged, .. Stores(options.EtcdCheckTimeouts.Ready), .. keys, caches, sync, hooks, shutdown], meter,
            new BuildInfo(options.Version));
        ApiPipeline pipeline = new(
            parts, authorizer, catalogue, aggregation, proxy, handler, health, new InflightLimits(options),
            new RequestMetrics(meter), writers, past, options, time, Share, log);
        return new ServerInstance(options, mirror, compactor, parts, bootstrap, pipeline, readiness, meter, time, log);
    }

    /// <summary>The etcd client options for these URLs. All stores use the same certificates.</summary>
    public static EtcdClientOptions ClientOptions(ServerOptions options, IReadOnlyList<string> servers) => new()
    {
        Endpoints = servers, FollowMembers = options.EtcdFollowMembers, CaFile = options.EtcdCaFile, CertFile = options.EtcdCertFile,
        KeyFile = options.EtcdKeyFile,
    };

    private static RequestTraces? TracesOf(ServerOptions options) => options.TracingConfigFile is not { Length: > 0 } file ? null
        : new RequestTraces(TracingSettings.Parse(file, File.ReadAllBytes(file)), $"{Environment.MachineName}:{options.SecurePort}");

    /// <summary>Reads the encryption configuration and adds its KMS providers to <paramref name="plugins"/>; null without one.</summary>
    private static StorageEncryption? Seals(ServerOptions options, List<KmsProvider> plugins, TimeProvider time, ILogger log) =>
        options.EncryptionProviderConfig.Length == 0
        ? null
        : new StorageEncryption(EncryptionRules.Parse(options.EncryptionProviderConfig, File.ReadAllBytes(options.EncryptionProviderConfig),
            settings =>
        {
            KmsProvider plugin = new(settings, time, log);
            plugins.Add(plugin);
            return plugin;
        }), BuiltinResources.All);

    private static void AddAudit(ServerParts parts, ServerContext context)
    {
        (ServerOptions options, TimeProvider time, ILogger log) = (context.Options, context.Time,
            context.Logs.CreateLogger("Kapell.ApiServer"));
        if (options.AuditPolicyFile.Length == 0)
        {
            return;
        }

        AuditPolicy policy = AuditPolicy.Read(
            SettingsDocument.Load(options.AuditPolicyFile, File.OpenRead), warning => HttpLog.SettingIgnored(log, warning));
        List<IAuditSink> sinks = [];
        if (options.AuditLogPath.Length > 0)
        {
            (int megabytes, int files, int days) = options.AuditLogLimits;
            AuditLog file = new(
                new AuditLogOptions(options.AuditLogPath, megabytes, files, days) { Form = options.AuditLogForm }, time, log);
            sinks.Add(file);
            parts.Background.Add(("audit-log", file.RunAsync));
        }

        if (options.AuditWebhook is { } settings)
        {
            AuditWebhook webhook = new(
                RemoteServer.FromKubeconfig("--audit-webhook-config-file", settings.ConfigFile, context.Network, time), settings, time,
                log);
            sinks.Add(webhook);
            parts.Background.Add(("audit-webhook", webhook.RunAsync));
        }

        if (sinks.Count > 0)
        {
            parts.Audit = (policy, sinks);
        }
    }

    private static PastHandler AddHistory(ServerParts parts, ServerContext context, IAuthorizer authorizer, EtcdStorage storage,
        StorageEncryption? seals, WriterLog writers)
    {
        ResourceDefinition namespaces = context.Resources.All.First(static r => r is { Group: "", Plural: "namespaces" });
        HistoryServer history = new(context.Options.HistorySocket);
        HistoryAccess access = new(authorizer,
            (name, cancellation) => HistoryAccess.ReadCreationAsync(storage, namespaces, name, cancellation),
            (group, plural) => seals?.Encrypts(group, plural) == true);
        HistoryAudit audit = new(parts.Audit?.Policy, context.Time);
        parts.Paths.AddRange([new WritersEndpoint(writers), new HistoryEndpoint(history, access, audit), new EncryptedEndpoint(access),
            new StoreEndpoint(context.Options, context.Time), new KeysEndpoint(() => context.Served().All, storage, access)]);
        return new PastHandler(history, access, audit);
    }

    private static CrdController AddDefinitions(
        ServerParts parts, ServerContext context, CatalogueSource catalogue, EtcdStorage storage, StoreMirror mirror, ILogger log)
    {
        // The objects of a terminating CRD are deleted without admission, because its webhooks may be deleted too.
        Deletion deletion = new(new AdmissionChain([]), storage, mirror);
        Task DeleteAsync(ResourceDefinition definition, ObjectKey key, CancellationToken cancellation) =>
            deletion.DeleteAsync(new VerbRequest
        {
            Definition = definition, Namespace = key.Namespace, Name = key.Name, User = UserInfo.AnonymousUser,
            Now = context.Time.GetUtcNow(), Cancel = cancellation,
        }, new Http.DeleteOptions());
        CrdController keeper = new(context.Store, catalogue, DeleteAsync, context.Time, log);
        parts.Background.Add(("crd-keeper", async stopping =>
        {
            await mirror.WaitForAsync(1, Timeout.InfiniteTimeSpan, stopping);
            await keeper.RunAsync(stopping);
        }));
        parts.PostStartHooks.Add(("crd-informer-synced", keeper.WaitForFirstAsync));
        return keeper;
    }

    internal static EtcdClient Connect(ServerOptions options, IReadOnlyList<string> servers, TimeProvider time) =>
        new(ClientOptions(options, servers) with { Shortcut = (member, tls) => new GrpcShortcut(member, tls, NetworkTime.Real) }, time);

    /// <returns>The server's authorizer.</returns>
    internal static AuthorizerChain AddSecurity(ServerParts parts, ServerContext context, Mirrors mirrors)
    {
        Prng random = new(context.Seed);
        RbacIndex index = new();
        NodeGraph graph = new();
        mirrors.Feed("rbac.authorization.k8s.io", ["roles", "rolebindings", "clusterroles", "clusterrolebindings"], index.Set,
            index.Remove);
        mirrors.Feed("", ["pods"], (_, pod) => graph.Set(pod), (_, key) => graph.Remove(key));
        NodeObjects ofNodes = new(graph);
        mirrors.Feed("", ["persistentvolumes"], ofNodes.Set, ofNodes.Remove);
        mirrors.Feed("storage.k8s.io", ["volumeattachments"], ofNodes.Set, ofNodes.Remove);
        mirrors.Feed("resource.k8s.io", ["resourceslices"], ofNodes.Set, ofNodes.Remove);
        mirrors.Feed("certificates.k8s.io", ["podcertificaterequests"], ofNodes.Set, ofNodes.Remove);
        AuthorizerChain access = new(context, index, new NodeAuthorizer(graph, ofNodes));
        parts.Background.Add(("authorizers", access.RunAsync));
        context = context with { Options = context.Options with { AuthorizationModes = access.Types } };
        StoreLookup objects = new(context.Resources, context.Store, mirrors.All);
        ServiceAccountTokens tokens = TokensOf(context.Options, SignerOf(parts, context), objects, context.Time);
        TokenIssuers issuers = new(context);
        parts.Background.Add(("token-issuers", issuers.RunAsync));
        BearerTokens bearer = new(
            tokens,
            context.Options.EnableBootstrapTokenAuth ? new BootstrapTokens(objects, context.Time) : null,
            context.Options.TokenAuthFile is { Length: > 0 } tokenFile ? new StaticTokens(tokenFile, File.ReadAllBytes(tokenFile)) : null,
            issuers, WebhookOf(context, tokens), context.Time);
        ResourceDefinition configMaps = BuiltinResources.All.First(static r => r is { Group: "", Plural: "configmaps" });
        RemovedNodes removed = new(context.Store, configMaps, context.Time) { DamagedKeys = () => context.DamagedKeys(configMaps) };
        parts.Background.Add(("removed-nodes", removed.RunAsync));
        CertificateAuthenticator certificates = new(removed, context.Time)
        {
            RevocationOf = context.Options.Hooks?.RevocationOf,
            AcceptsEarlyNodes = context.Options.AcceptsEarlyNodes,
        };
        parts.Authenticators.Add(new ImpersonatingAuthenticator(
            [new FrontProxyAuthenticator(context.Options, context.Time), certificates, new TokenAuthenticator(bearer)], access));
        parts.Authenticators.Add(
            new NoCredentialsAuthenticator(issuers.AllowsAnonymous, context.Options.AuthorizationModes.Contains("AlwaysAllow")));
        AddReviews(parts, context, index, access, bearer);
        ConnectAdmission connects = new(AddAdmission(parts, context, mirrors, objects, index, graph, access, random), context.Resources);
        AddSubresources(parts, context, objects, tokens, access, connects, random);
        AddPriorities(parts, context, mirrors);
        AddBootstrap(parts, context, index, mirrors);
        return access;
    }

    private static void AddPriorities(ServerParts parts, ServerContext context, Mirrors mirrors)
    {
        const string Group = "flowcontrol.apiserver.k8s.io";
        if (mirrors.Find(Group, "flowschemas") is not { } schemas || mirrors.Find(Group, "prioritylevelconfigurations") is not { } levels)
        {
            return;
        }

        if (context.Options.PriorityAndFairness)
        {
            void Configure() => parts.Priorities?.Configure(schemas.All, [.. levels.All]);
            parts.Priorities = new PriorityGate(context.Options, context.Meter!, context.Time);
            mirrors.Feed(Group, ["flowschemas", "prioritylevelconfigurations"], (_, _) => Configure(), (_, _) => Configure());
        }

        // The default levels are written just before their schemas, and their mirror may be the slower one.
        TaskCompletionSource written = new(TaskCreationOptions.RunContinuationsAsynchronously);
        StatusKeeper dangling = new(context.Store, schema => DanglingCondition.StatusOf(
            schema, levels.Find(new ObjectKey("", DanglingCondition.LevelOf(schema))) is not null, context.Time.GetUtcNow()), schemas,
            levels)
        {
            Applier = (DanglingCondition.Manager, context.Time),
        };
        parts.Background.Add(("flow-schema-status", async cancellation =>
        {
            await written.Task.WaitAsync(cancellation);
            await levels.CatchUpAsync(cancellation);
            await dangling.RunAsync(cancellation);
        }));
        parts.PostStartHooks.Add(("priority-and-fairness-config-producer", async cancellation =>
        {
            await FlowBootstrap.EnsureAsync(context.Store, context.Time.GetUtcNow(), cancellation);
            written.TrySetResult();
        }));
    }

    private static WebhookTokens? WebhookOf(ServerContext context, ServiceAccountTokens tokens) =>
        context.Options.AuthenticationWebhook is not { ConfigFile.Length: > 0 } options ? null : new(
        RemoteServer.FromKubeconfig("--authentication-token-webhook-config-file", options.ConfigFile, context.Network, context.Time),
        options, tokens.ApiAudiences, context.Time, context.Logs.CreateLogger("Kapell.ApiServer"));

    private static ITokenSigner SignerOf(ServerParts parts, ServerContext context)
    {
        if (context.Options.ServiceAccountSigningEndpoint.Length == 0)
        {
            return ServiceAccountKeys.Load(context.Options.ServiceAccountKeyFiles, context.Options.ServiceAccountSigningKeyFile);
        }

        ExternalSigner signer = new(context.Options, context.Time, context.Logs.CreateLogger("Kapell.ApiServer"));
        parts.PostStartHooks.Add(("external-token-signer", signer.StartAsync));
        parts.Background.Add(("external-token-keys", signer.RunAsync));
        return signer;
    }

    private static ServiceAccountTokens TokensOf(ServerOptions options, ITokenSigner signer, IObjectLookup objects, TimeProvider time)
    {
        IReadOnlyList<string> audiences = options.ApiAudiences.Count > 0 ? options.ApiAudiences : options.ServiceAccountIssuers;
        return new ServiceAccountTokens(signer, options.ServiceAccountIssuers, audiences, objects, time);
    }

    private static void AddReviews(ServerParts parts, ServerContext context, RbacIndex index, IAuthorizer access, BearerTokens bearer)
    {
        foreach (string kind in (string[])["SubjectAccessReview", "LocalSubjectAccessReview", "SelfSubjectAccessReview"])
        {
            parts.Subresources.Add(new AccessReviewEndpoint(kind, access));
        }

        parts.Subresources.Add(new RulesReviewEndpoint(
            index, !context.Options.AuthorizationModes.Contains("AlwaysAllow"),
            context.Options.AuthorizationModes.Contains(AuthorizationFile.Webhook)));
        parts.Subresources.Add(new TokenReviewEndpoint(bearer));
        parts.Subresources.Add(new SelfReviewEndpoint(context.Time));
        if (context.Options.ProgramsDir.Length > 0)
        {
            parts.Paths.Add(new ProgramEndpoint(context.Options.ProgramsDir));
        }

        if (bearer.Accounts.Signer is { CanSign: true } or { Published.Count: > 0 })
        {
            parts.Paths.AddRange(IssuerDiscoveryEndpoint.For(bearer.Accounts, context.Options));
        }
    }

    /// <returns>The plugins for admission webhooks and policies, which also run for CONNECT requests.</returns>
    private static IAdmission[] AddAdmission(ServerParts parts, ServerContext context, Mirrors mirrors, IObjectLookup objects,
        RbacIndex index, NodeGraph graph, IAuthorizer access, Prng random)
    {
        ObjectMirror? classes = mirrors.Find("scheduling.k8s.io", "priorityclasses");
        ResourceDefinition? namespaces = context.Resources.Find("", "namespaces");
        bool rbac = context.Options.AuthorizationModes.Contains("RBAC");
        IReadOnlyList<string> disabled = context.Options.DisableAdmissionPlugins;
        AdmissionSettings settings = AdmissionSettings.Read(context.Options.AdmissionControlConfigFile);
        PodSecuritySettings levels = new(
            settings.Of(PodSecuritySettings.Name));
        List<(string Name, IAdmission Plugin)> plugins =
        [
            ("NamespaceLifecycle", new NamespaceLifecycle(
                objects, (key, cancellation) => namespaces is null ? Task.FromResult<KubeObject?>(null)
                    : context.Store.GetAsync(namespaces, key, cancellation),
                context.Time)),
            ("ServiceAccount", new ServiceAccountAdmission(objects, random.NextUInt64())),
            ("TaintNodesByCondition", new TaintNodesByCondition()),
            ("Priority", new PriorityAdmission(
                () => classes?.All ?? [],
                (key, cancellation) => objects.FindAsync("scheduling.k8s.io", "priorityclasses", key, cancellation))),
            ("DefaultTolerationSeconds", new DefaultTolerationSeconds(context.Options.DefaultTolerations)),
            ("RuntimeClass", new RuntimeClassAdmission(
                (key, cancellation) => objects.FindAsync("node.k8s.io", "runtimeclasses", key, cancellation))),
            ("PodSecurity", new PodSecurityAdmission(
                objects, space => mirrors.Find("", "pods")?.All.Where(p => p.Namespace == space) ?? [], levels)),
        ];
        (string Name, Func<IAdmission> Make)[] onWish =
        [
            ("NodeRestriction", () => new NodeRestriction(objects, access)),
            (NodeVolumeRestriction.Name, () => new NodeVolumeRestriction(objects, graph)),
            (LossWarnings.Name, () => new LossWarnings(() => mirrors.Find("", "nodes")?.All ?? [])),
            ("PodNodeSelector", () => new PodNodeSelector(objects)),
            ("PodTolerationRestriction", () => new PodTolerationRestriction(objects)),
            ("AlwaysPullImages", static () => new AlwaysPullImages()),
            ("DenyServiceExternalIPs", static () => new DenyServiceExternalIps()),
            (EventRateLimit.Name, () =>
                new EventRateLimit(settings.Of(EventRateLimit.Name), context.Time)),
        ];
        plugins.AddRange(onWish.Where(p => context.Options.EnableAdmissionPlugins.Contains(p.Name)).Select(static p => (p.Name, p.Make())));
        plugins.Add(("StorageObjectInUseProtection", new StorageInUseProtection()));
        plugins.Add(("PodGroupProtection", new PodGroupProtection()));
        plugins.Add(("DefaultIngressClass", new DefaultIngressClass(() => mirrors.Find("networking.k8s.io", "ingressclasses")?.All ?? [])));
        plugins.Add(("DefaultStorageClass", new DefaultStorageClass(() => mirrors.Find("storage.k8s.io", "storageclasses")?.All ?? [])));
        plugins.Add(("PersistentVolumeClaimResize",
            new VolumeClaimResize(() => mirrors.Find("storage.k8s.io", "storageclasses")?.All ?? [])));
        plugins.Add(("LimitRanger", new LimitRanger(new NamespaceIndex(mirrors.Find("", "limitranges")).In)));
        plugins.Add(("PodTopologyLabels", new PodTopologyLabels(name => mirrors.Find("", "nodes")?.Find(new ObjectKey("", name)))));
        plugins.Add(("NodeDeclaredFeatureValidator", new NodeDeclaredFeatureValidator(objects)));
        plugins.Add(("PodResizeValidator", new PodResizeValidator(objects)));
        plugins.Add(("ClusterTrustBundleAttest", new ClusterTrustBundleAttest(access)));
        parts.Admission.Add(new DamagedGuards(context.Resources, context.DamagedKeys));
        parts.Admission.AddRange(plugins.Where(p => !disabled.Contains(p.Name)).Select(p => p.Plugin));
        parts.Admission.AddRange(context.Options.AllowsPrivileged ? [] : [new DenyPrivileged()]);
        parts.Admission.Add(new RbacEscalation(index, access, rbac));
        parts.Admission.Add(new DeviceAdminAccess(objects));
        parts.Admission.Add(new PolicyParameterAccess(access, context.Served,
            resource => mirrors.Find(AdmissionResources.Group, resource)?.All ?? []));
        parts.Admission.AddRange([new CertificateAdmission(access, disabled), new PodCertificateSigning(access)]);
        parts.Admission.AddRange([new ClaimStatusAccess(access), new ReservedManifestNames()]);
        if (context.Resources.Find("", "services") is { } services)
        {
            ServiceAllocator allocator = new(context.Store, services, context.Options, random.NextUInt64(), context.Time);
            parts.Admission.Add(new ServiceAdmission(allocator));
            parts.PostStartHooks.Add(("start-service-ip-repair-controllers", cancellation => allocator.RepairAsync([], cancellation)));
            ServiceRanges ranges = new(context.Store, allocator, context.Time);
            allocator.Foreign = () => ranges.Foreign;
            mirrors.Feed("networking.k8s.io", ["servicecidrs"], (_, cidr) => ranges.CidrSeen(cidr), (_, key) => ranges.CidrGone(key));
            mirrors.Feed("networking.k8s.io", ["ipaddresses"], (_, address) => ranges.AddressSeen(address),
                (_, key) => ranges.AddressGone(key));
            mirrors.Feed("", ["services"], (_, service) => ranges.ServiceSeen(service), (_, key) => ranges.ServiceGone(key));
            parts.PostStartHooks.Add(("start-kubernetes-service-cidr-controller", ranges.EnsureDefaultAsync));
            parts.Background.Add(("service-addresses", ranges.RunAsync));
            parts.Background.Add(("service-allocation-repair", allocator.RepairForEverAsync));
        }

        IAdmission[] extensions = ExtensionAdmission.Build(parts, context, mirrors, settings, objects, access);
        parts.Admission.AddRange(extensions);
        if (mirrors.Find(AdmissionResources.Group, "validatingadmissionpolicies") is { } policies)
        {
            parts.Background.Add(("policy-status",
                new StatusKeeper(context.Store, policy => PolicyTypeCheck.StatusOf(policy, context.Served()), policies).RunAsync));
        }

        parts.Admission.AddRange(context.Resources.Find("scheduling.k8s.io", "podgroups") is null ? [new DropSchedulingGroup()] : []);
        if (context.Resources.Find("", "resourcequotas") is { } quotas && !disabled.Contains("ResourceQuota"))
        {
            NamespaceIndex quotasOf = new(mirrors.Find("", "resourcequotas"));
            parts.Admission.Add(new ResourceQuotaAdmission(quotasOf.In, quotas, context.Store, objects, context.Time));
        }

        return extensions;
    }

    private static void AddSubresources(
        ServerParts parts, ServerContext context, IObjectLookup objects, ServiceAccountTokens tokens, IAuthorizer access,
        ConnectAdmission connects,
        Prng random)
    {
        if (context.Resources.Find("", "serviceaccounts") is not null)
        {
            parts.Subresources.Add(new TokenRequestEndpoint(
                tokens, objects, context.Store, context.Resources, new AdmissionChain(parts.Admission),
                context.Options.ServiceAccountMaxTokenExpiration, context.Options.ExtendsProjectedTokens, context.Time));
        }

        if (context.Resources.Find("", "namespaces") is { } namespaces)
        {
            parts.Subresources.Add(new NamespaceFinalizeEndpoint(context.Store, namespaces, new AdmissionChain(parts.Admission)));
        }

        if (context.Resources.Find("", "pods") is not { } pods || context.Resources.Find("", "nodes") is not { } nodes)
        {
            return;
        }

        AdmissionChain admission = new(parts.Admission);
        KubeletTransport transport = new(context.Options, context.Network) { Clock = context.Time.GetUtcNow };
        KubeletAccess kubelets = new(context.Store, pods, nodes, transport, new ProxyRequest(transport, context.Time));
        parts.Subresources.Add(new BindingEndpoint(context.Store, pods, isSubresource: true, admission, context.Time));
        parts.Subresources.Add(new BindingEndpoint(context.Store, pods, isSubresource: false, admission, context.Time));
        parts.Subresources.Add(new EvictionEndpoint(context.Store, pods, context.Resources.Find("policy", "poddisruptionbudgets"),
            admission, context.Time));
        parts.Subresources.Add(new PodLogEndpoint(kubelets));
        UsageCollector usage = new(context.Store, nodes, transport, context.Time);
        parts.Background.Add(("usage-metrics", usage.RunAsync));
        foreach (string version in UsageEndpoint.Versions)
        {
            parts.Subresources.Add(new UsageEndpoint("nodes", version, usage, context.Store, nodes));
            parts.Subresources.Add(new UsageEndpoint("pods", version, usage, context.Store, pods));
        }

        parts.Subresources.Add(new PodTunnelEndpoint("exec", "PodExecOptions", kubelets, access, connects));
        parts.Subresources.Add(new PodTunnelEndpoint("attach", "PodAttachOptions", kubelets, access, connects));
        parts.Subresources.Add(new PodTunnelEndpoint("portforward", "PodPortForwardOptions", kubelets, access, connects));
        foreach (string resource in (string[])["nodes", "pods", "services"])
        {
            parts.Subresources.Add(new ObjectProxyEndpoint(resource, kubelets, context.Resources, connects, random.NextUInt64()));
        }
    }

    private static void AddBootstrap(ServerParts parts, ServerContext context, RbacIndex index, Mirrors mirrors)
    {
        if (mirrors.Find("rbac.authorization.k8s.io", "clusterroles") is { } clusterRoles)
        {
            parts.Background.Add(("clusterrole-aggregation", new AggregationLoop(index, context.Store, clusterRoles).RunAsync));
            parts.PostStartHooks.Add(("rbac/bootstrap-roles", new BootstrapReconciler(context.Store, context.Resources).RunAsync));
        }

        if (context.Resources.Find("scheduling.k8s.io", "priorityclasses") is { } classes)
        {
            parts.PostStartHooks.Add(
                ("scheduling/bootstrap-system-priority-classes",
                    cancellation => SystemPriorityClasses.WriteAsync(context.Store, classes, cancellation)));
        }

        // The server is ready only once the mirrors hold the roles, classes and flow schemas that the hooks above wrote.
        parts.PostStartHooks.Add(("auth-mirrors-sync", async cancellation =>
        {
            await Task.WhenAll(mirrors.All.Select(m => m.Synced)).WaitAsync(cancellation);
            await Task.WhenAll(mirrors.All.Where(static m => GroupsWrittenAtStart.Contains(m.Resource.Group))
                .Select(m => m.CatchUpAsync(cancellation)));
        }));
    }
}

using Kapell.ApiServer.Admission;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Base;
using Kapell.Component.Ports;
using Kapell.Component.Settings;

namespace Kapell.ApiServer.Server;

/// <summary>The command line: all of kube-apiserver's flags, and a few of this program's own.</summary>
internal sealed class ApiServerFlags
{
    private static readonly string[] Modes = ["AlwaysAllow", "AlwaysDeny", "RBAC", "Node", "Webhook"];
    private readonly Func<ServerOptions> _read;

    public ApiServerFlags()
    {
        FlagSet set = new("kube-apiserver", "Serves the Kubernetes API, keeping everything in an etcd v3 store.");
        Set = set;
        set.Examples.Add("kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=/tmp/kapell --client-ca-file=ca.crt "
            + "--service-cluster-ip-range=10.0.0.0/24");
        set.Group("Store");
        FlagValue<IReadOnlyList<string>> servers = set.List("etcd-servers", [],
            "URLs of the etcd servers (http://host:port), comma-separated.");
        FlagValue<bool> coalesce = set.Bool("coalesce-leader-renewals", false,
            "While this is the only API server and no other candidate reads them, store the Leases of scheduler and controller manager "
                + "only every 25 s. Not a flag of kube-apiserver.");
        FlagValue<bool> followStore = set.Bool("etcd-follow-members", false,
            "Discover the other etcd members, fail over to them while the first of --etcd-servers is unavailable, and return to it "
                + "afterwards. Not a flag of kube-apiserver.");
        FlagValue<string> etcdCa = set.String("etcd-cafile", "", "CA bundle that verifies the etcd servers' certificates.");
        FlagValue<string> etcdCert = set.String("etcd-certfile", "", "Client certificate for etcd.");
        FlagValue<string> etcdKey = set.String("etcd-keyfile", "", "Private key for --etcd-certfile.");
        FlagValue<string> prefix = set.String("etcd-prefix", "/registry", "Prefix of all keys.");
        FlagValue<TimeSpan> compaction = set.Duration("etcd-compaction-interval", TimeSpan.FromMinutes(5),
            "Age at which etcd revisions are compacted; 0 disables compaction.");
        FlagValue<TimeSpan> eventTtl = set.Duration("event-ttl", TimeSpan.FromHours(1), "How long events are kept.");
        FlagValue<string> encryption = set.String("encryption-provider-config", "",
            "File that says which resources are encrypted in the store, and with which keys.");
        Func<ServerOptions, ServerOptions> stores = StoreFlags.Add(set);
        set.Group("Serving");
        FlagValue<int> port = set.Int("secure-port", 6443, "HTTPS port.");
        FlagValue<string> bind = set.String("bind-address", "0.0.0.0", "Address to listen on.");
        FlagValue<bool> loopback = set.Bool("bind-loopback", false,
            "Also listen on 127.0.0.1, beside one specific --bind-address. Not a flag of kube-apiserver.");
        FlagValue<bool> earlyNodes = set.Bool("accept-early-node-certificates", false,
            "Accept a node's certificate that is not valid yet, as after a clock was set back. Not a flag of kube-apiserver.");
        FlagValue<string> advertise = set.String("advertise-address", "", "IP address at which the cluster reaches this server.");
        FlagValue<string> endpoints = set.Choice("endpoint-reconciler-type", "lease", ["lease", "master-count", "none", "single"],
            "Whether the live API servers reconcile the endpoints of the service kubernetes: lease and master-count do, none disables "
                + "this. single is for a cluster's only server, and needs no lease.");
        FlagValue<TimeSpan> delay = set.Duration("shutdown-delay-duration", TimeSpan.Zero,
            "How long the server keeps serving after shutdown begins, while /readyz fails.");
        FlagValue<double> goaway = set.Double("goaway-chance", 0,
            "Fraction of HTTP/2 requests that get a GOAWAY, so that clients rebalance across servers; at most 0.02.");
        FlagValue<string> cert = set.String("tls-cert-file", "", "Serving certificate, PEM.");
        FlagValue<string> key = set.String("tls-private-key-file", "", "Private key for --tls-cert-file, PEM.");
        FlagValue<string> certDir = set.String("cert-dir", "/var/run/kubernetes",
            "Where a self-signed certificate is kept when none is given.");
        ListenerFlags listener = new(set);
        FlagValue<string> external = set.String("external-hostname", "",
            "The host in links to this server, such as the one to its token keys; the advertised address by default.");
        Func<ServerOptions, ServerOptions> browsers = BrowserFlags.Add(set);
        FlagValue<string> tracing = set.String("tracing-config-file", "",
            "File with a TracingConfiguration: spans of requests and of their calls to the store go to an OpenTelemetry collector.");
        FlagValue<int> inflight = set.Int("max-requests-inflight", 400, "Maximum concurrent read requests; 0 is no limit.");
        FlagValue<int> mutating = set.Int("max-mutating-requests-inflight", 200, "Maximum concurrent write requests; 0 is no limit.");
        FlagValue<bool> fair = set.Bool("enable-priority-and-fairness", true,
            "Queue requests above the in-flight limits by priority level; otherwise they get 429.");
        FlagValue<TimeSpan> timeout = set.Duration("request-timeout", TimeSpan.FromSeconds(60),
            "Timeout of requests that are not long-running.");
        FlagValue<int> minTimeout = set.Int("min-request-timeout", 1800, "Seconds a watch is kept open at least.");
        set.Group("Authentication");
        FlagValue<string> clientCa = set.String("client-ca-file", "", "CA bundle that verifies client certificates.");
        FlagValue<bool> anonymous = set.Bool("anonymous-auth", true, "Treat requests without credentials as system:anonymous.");
        FlagValue<bool> bootstrap = set.Bool("enable-bootstrap-token-auth", false,
            "Secrets of type bootstrap.kubernetes.io/token are credentials.");
        FlagValue<string> tokens = set.String("token-auth-file", "", "Static tokens, CSV.");
        FlagValue<IReadOnlyList<string>> issuers = set.List("service-account-issuer", [],
            "Accepted issuers of service account tokens; new tokens name the first.");
        FlagValue<IReadOnlyList<string>> keyFiles = set.List("service-account-key-file", [],
            "Keys service account tokens are verified with.");
        FlagValue<string> signing = set.String("service-account-signing-key-file", "", "Key service account tokens are signed with.");
        FlagValue<string> signer = set.String("service-account-signing-endpoint", "",
            "Unix socket (PATH, or @NAME for an abstract one) of an external signer of service account tokens, instead of key files.");
        FlagValue<TimeSpan> maxToken = set.Duration("service-account-max-token-expiration", TimeSpan.Zero,
            "Maximum lifetime of a service account token; 0 is no limit.");
        FlagValue<bool> extend = set.Bool("service-account-extend-token-expiration", true,
            "Accept the tokens of projected volumes for a year, for old clients that read them only once.");
        FlagValue<string> jwks = set.String("service-account-jwks-uri", "",
            "The https URL of the token keys in /.well-known/openid-configuration; this server's own by default.");
        FlagValue<IReadOnlyList<string>> audiences = set.List("api-audiences", [], "Audiences of this server; the issuer by default.");
        FlagValue<string> proxyCert = set.String("proxy-client-cert-file", "",
            "Client certificate that this server presents to aggregated API servers.");
        FlagValue<string> proxyKey = set.String("proxy-client-key-file", "", "Private key for --proxy-client-cert-file.");
        FlagValue<string> rhCa = set.String("requestheader-client-ca-file", "",
            "CA bundle that verifies the certificates of front proxies.");
        FlagValue<IReadOnlyList<string>> rhNames = set.List("requestheader-allowed-names", [],
            "Common names of front proxies; empty is any.");
        FlagValue<IReadOnlyList<string>> rhUsers = set.List("requestheader-username-headers", [], "Headers with the user name.");
        FlagValue<IReadOnlyList<string>> rhGroups = set.List("requestheader-group-headers", [], "Headers with groups.");
        FlagValue<IReadOnlyList<string>> rhExtra = set.List("requestheader-extra-headers-prefix", [],
            "Prefixes of headers with the user's extra attributes.");
        FlagValue<IReadOnlyList<string>> rhUids = set.List("requestheader-uid-headers", [], "Headers with the user's UID.");
        AccessFlags access = new(set);
        set.Group("Authorization and admission");
        FlagValue<IReadOnlyList<string>> modes = set.List("authorization-mode", ["AlwaysAllow"],
            "In order: AlwaysAllow, AlwaysDeny, RBAC, Node, Webhook.");
        FlagValue<IReadOnlyList<string>> enable = set.List("enable-admission-plugins", [],
            $"Admission plugins to add to the default ones: {string.Join(", ", AdmissionPlugins.Optional)}.");
        FlagValue<IReadOnlyList<string>> disable = set.List("disable-admission-plugins", [], "Default plugins to leave out.");
        FlagValue<string> admission = set.String("admission-control-config-file", "",
            "File with settings of the plugins EventRateLimit and PodSecurity, and the manifest folders of policies and webhooks.");
        FlagValue<bool> privileged = set.Bool("allow-privileged", true, "False refuses pods with privileged containers.");
        FlagValue<long> notReady = set.Long("default-not-ready-toleration-seconds", 300,
            "How long a pod without a toleration of its own stays on a node that is not ready.");
        FlagValue<long> unreachable = set.Long("default-unreachable-toleration-seconds", 300,
            "How long a pod without a toleration of its own stays on an unreachable node.");
        set.Group("Audit");
        FlagValue<string> auditPolicy = set.String("audit-policy-file", "",
            "Audit policy file: which requests are audited, and at which level.");
        FlagValue<string> auditLog = set.String("audit-log-path", "", "Path of the audit log; - is standard output.");
        FlagValue<int> auditSize = set.Int("audit-log-maxsize", 0,
            "Size in megabytes at which the audit log is rotated; 0 disables rotation.");
        FlagValue<int> auditFiles = set.Int("audit-log-maxbackup", 0, "Number of rotated audit logs to keep; 0 keeps all.");
        FlagValue<int> auditDays = set.Int("audit-log-maxage", 0, "Days to keep rotated audit logs; 0 is no limit.");
        Func<AuditLogForm> auditForm = AuditLogFlags.Add(set);
        FlagValue<string> historySocket = set.String("history-socket", "",
            "Socket of kapell story, which answers requests about the past. Not a flag of kube-apiserver.");
        Func<AuditWebhookOptions?> auditWebhook = AuditWebhookFlags.Add(set);
        set.Group("Cluster");
        FlagValue<IReadOnlyList<string>> runtime = set.List("runtime-config", [],
            "APIs to switch on or off, such as storagemigration.k8s.io/v1beta1=true, autoscaling/v1=false, api/beta=true. Beta APIs are "
                + "off by default.");
        FlagValue<string> range = set.String("service-cluster-ip-range", "10.0.0.0/24", "Range of service addresses.");
        FlagValue<string> nodePorts = set.String("service-node-port-range", "30000-32767", "Range of node ports.");
        FlagValue<string> kubeletCert = set.String("kubelet-client-certificate", "", "Client certificate for kubelets.");
        FlagValue<string> kubeletKey = set.String("kubelet-client-key", "", "Private key for --kubelet-client-certificate.");
        FlagValue<string> kubeletCa = set.String("kubelet-certificate-authority", "",
            "CA bundle that verifies the kubelets' serving certificates.");
        FlagValue<IReadOnlyList<string>> addresses = set.List("kubelet-preferred-address-types",
            ["Hostname", "InternalDNS", "InternalIP", "ExternalDNS", "ExternalIP"], "Which node address is used first.");
        FlagValue<TimeSpan> kubeletTimeout = set.Duration("kubelet-timeout", TimeSpan.FromSeconds(10),
            "The longest time to connect to a kubelet for logs, metrics and proxied requests.");
        FlagValue<bool> routing = set.Bool("enable-aggregator-routing", false,
            "Reach aggregated API servers at their pods' addresses instead of their cluster IP. Webhooks are reached at the cluster IP.");
        FlagValue<bool> redirects = set.Bool("aggregator-reject-forwarding-redirect", true,
            "Answer 502 instead of passing on a redirect from an aggregated API server.");
        FlagValue<string> programs = set.String("programs-dir", "",
            "Folder of programs that machines of the cluster fetch by their SHA-256, at /kapell/programs/. Not a flag of kube-apiserver.");
        FlagValue<bool> onlyTunnels = set.Bool("only-tunnels", false,
            "Connect to nothing but the store, and to nodes, pods and Services through the nodes' tunnels. Not a flag of kube-apiserver.");
        Common = new CommonFlags(set, isControlPlane: true);
        UnusedServerFlags.Add(set);
        _read = () => browsers(stores(access.AddTo(new ServerOptions
        {
            Listener = listener.Options(), ExternalHostname = external.Value, TracingConfigFile = tracing.Value, Version = Common.Version,
            ExtendsProjectedTokens = extend.Value, ServiceAccountJwksUri = jwks.Value, RequestHeaderUidHeaders = rhUids.Value,
            AllowsPrivileged = privileged.Value, DefaultTolerations = (notReady.Value, unreachable.Value), AuditLogForm = auditForm(),
            KubeletTimeout = kubeletTimeout.Value, AggregatorRouting = routing.Value, RejectsAggregatedRedirects = redirects.Value,
            ProgramsDir = programs.Value, UsesOnlyTunnels = onlyTunnels.Value,
            CoalescesLeaderRenewals = coalesce.Value, AcceptsEarlyNodes = earlyNodes.Value,
            EtcdServers = servers.Value, EtcdFollowMembers = followStore.Value, EtcdCaFile = etcdCa.Value, EtcdCertFile = etcdCert.Value,
            EtcdKeyFile = etcdKey.Value,
            EtcdPrefix = prefix.Value, EtcdCompactionInterval = compaction.Value, EventTtl = eventTtl.Value,
            EncryptionProviderConfig = encryption.Value, AuditPolicyFile = auditPolicy.Value,
            AuditLogPath = auditLog.Value, HistorySocket = historySocket.Value, AuditWebhook = auditWebhook(),
            AuditLogLimits = (auditSize.Value, auditFiles.Value, auditDays.Value), SecurePort = port.Value,
            BindsLoopback = loopback.Value,
            BindAddress = bind.Value, AdvertiseAddress = advertise.Value, KeepsEndpoints = endpoints.Value != "none",
            IsOnlyServer = endpoints.Value == "single",
            ShutdownDelay = delay.Value, GoawayChance = goaway.Value, TlsCertFile = cert.Value, TlsPrivateKeyFile = key.Value,
            CertDir = certDir.Value,
            PriorityAndFairness = fair.Value, MaxRequestsInflight = inflight.Value, MaxMutatingRequestsInflight = mutating.Value,
            RequestTimeout = timeout.Value,
            MinRequestTimeout = TimeSpan.FromSeconds(minTimeout.Value), ClientCaFile = clientCa.Value, AnonymousAuth = anonymous.Value,
            EnableBootstrapTokenAuth = bootstrap.Value, TokenAuthFile = tokens.Value, ServiceAccountIssuers = issuers.Value,
            ServiceAccountKeyFiles = keyFiles.Value, ServiceAccountSigningKeyFile = signing.Value,
            ServiceAccountMaxTokenExpiration = maxToken.Value, ServiceAccountSigningEndpoint = signer.Value,
            ApiAudiences = audiences.Value, RequestHeaderClientCaFile = rhCa.Value, ProxyClientCertFile = proxyCert.Value,
            ProxyClientKeyFile = proxyKey.Value,
            RequestHeaderAllowedNames = rhNames.Value,
            RequestHeaderUsernameHeaders = rhUsers.Value, RequestHeaderGroupHeaders = rhGroups.Value,
            RequestHeaderExtraHeadersPrefix = rhExtra.Value,
            AuthorizationModes = modes.Value, EnableAdmissionPlugins = enable.Value, DisableAdmissionPlugins = disable.Value,
            AdmissionControlConfigFile = admission.Value, Tls = listener.Tls(),
            RuntimeConfig = new RuntimeConfig(runtime.Value), ServiceClusterIpRange = range.Value, ServiceNodePortRange = nodePorts.Value,
            KubeletClientCertificate = kubeletCert.Value,
            KubeletClientKey = kubeletKey.Value, KubeletCertificateAuthority = kubeletCa.Value,
            KubeletPreferredAddressTypes = addresses.Value,
        })));
    }

    public FlagSet Set { get; }

    public CommonFlags Common { get; }

    /// <exception cref="FlagException">A flag is missing or has an invalid value.</exception>
    public ServerOptions ToOptions()
    {
        ServerOptions options = _read();
        if (Set.Arguments.Count > 0)
        {
            throw new FlagException($"unknown argument: {Set.Arguments[0]}");
        }

        if (options.EtcdServers.Count == 0)
        {
            throw new FlagException("--etcd-servers must be specified");
        }

        if (options.GoawayChance is < 0 or > 0.02)
        {
            throw new FlagException("--goaway-chance can not be less than 0 or greater than 0.02");
        }

        if (options.ShutdownDelay < TimeSpan.Zero)
        {
            throw new FlagException("--shutdown-delay-duration can not be negative value");
        }

        if (options.AuditWebhook is not null && options.AuditPolicyFile.Length == 0)
        {
            throw new FlagException("--audit-webhook-config-file needs --audit-policy-file, which selects the events");
        }

        if (options.ServiceAccountJwksUri.Length > 0
            && !(Uri.TryCreate(options.ServiceAccountJwksUri, UriKind.Absolute, out Uri? keys) && keys.Scheme == Uri.UriSchemeHttps))
        {
            throw new FlagException($"--service-account-jwks-uri: \"{options.ServiceAccountJwksUri}\" must be a URL with https://");
        }

        CheckSigner(options);
        if (options.KubeletTimeout <= TimeSpan.Zero || options.KubeletTimeout > TimeSpan.FromDays(1))
        {
            throw new FlagException("--kubelet-timeout must be longer than 0s, and 24h at most");
        }

        foreach (string mode in options.AuthorizationModes)
        {
            if (!Modes.Contains(mode))
            {
                throw new FlagException($"unknown authorization mode: {mode}");
            }
        }

        AdmissionPlugins.Check(options.EnableAdmissionPlugins, options.DisableAdmissionPlugins);
        return options.SecurePort is < 1 or > 65535
            ? throw new FlagException(
                $"--secure-port {options.SecurePort} must be between 1 and 65535, inclusive. It cannot be turned off with 0")
            : options;
    }

    private static void CheckSigner(ServerOptions options)
    {
        if (options.ServiceAccountSigningEndpoint.Length == 0)
        {
            return;
        }

        if (options.ServiceAccountSigningKeyFile.Length > 0 || options.ServiceAccountKeyFiles.Count > 0)
        {
            throw new FlagException("--service-account-signing-endpoint excludes --service-account-signing-key-file and "
                + "--service-account-key-file: the signer supplies all keys");
        }

        if (options.ServiceAccountIssuers.Count == 0)
        {
            throw new FlagException("--service-account-signing-endpoint needs --service-account-issuer");
        }
    }
}

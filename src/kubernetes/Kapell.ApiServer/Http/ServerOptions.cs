using Kapell.ApiServer.Registry;
using Kapell.Client.Certificates;
using Kapell.Component.Ports;
using Kapell.Component.Settings;

namespace Kapell.ApiServer.Http;

/// <summary>The API server's settings. Most properties correspond to the kube-apiserver flag of the same name.</summary>
public sealed record ServerOptions
{
    /// <summary>The URLs of the etcd servers.</summary>
    public required IReadOnlyList<string> EtcdServers { get; init; }

    /// <summary>True if the etcd client discovers the other etcd members, and fails over to them.</summary>
    public bool EtcdFollowMembers { get; init; }

    /// <summary>True to store only some renewals of leaders that have no competitor.</summary>
    public bool CoalescesLeaderRenewals { get; init; }

    /// <summary>True to accept a node's client certificate before its validity begins.</summary>
    public bool AcceptsEarlyNodes { get; init; }

    /// <summary>The path of the CA bundle that verifies the etcd servers' certificates.</summary>
    public string EtcdCaFile { get; init; } = "";

    /// <summary>The path of the client certificate for etcd.</summary>
    public string EtcdCertFile { get; init; } = "";

    /// <summary>The path of the private key for <see cref="EtcdCertFile"/>.</summary>
    public string EtcdKeyFile { get; init; } = "";

    /// <summary>The socket of the history service. Empty: history requests are refused.</summary>
    internal string HistorySocket { get; init; } = "";

    /// <summary>The prefix of the server's keys in etcd.</summary>
    public string EtcdPrefix { get; init; } = "/registry";

    /// <summary>The age at which etcd revisions are compacted. Zero disables compaction.</summary>
    public TimeSpan EtcdCompactionInterval { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>The IP address to listen on.</summary>
    public string BindAddress { get; init; } = "0.0.0.0";

    /// <summary>True to listen on 127.0.0.1 too.</summary>
    internal bool BindsLoopback { get; init; }

    /// <summary>The HTTPS port to listen on.</summary>
    public int SecurePort { get; init; } = 6443;

    /// <summary>The IP address that is published in the endpoints of the service <c>kubernetes</c>.</summary>
    public string AdvertiseAddress { get; init; } = "";

    /// <summary>True if the API servers reconcile the endpoints of the service <c>kubernetes</c>.</summary>
    public bool KeepsEndpoints { get; init; } = true;

    /// <summary>True if no other API server shares the store, so the endpoints are known without a lease.</summary>
    internal bool IsOnlyServer { get; init; }

    /// <summary>How long the server keeps serving after shutdown begins, while /readyz fails.</summary>
    public TimeSpan ShutdownDelay { get; init; }

    /// <summary>The fraction of HTTP/2 requests after which a GOAWAY is sent, so that clients rebalance across servers.</summary>
    public double GoawayChance { get; init; }

    /// <summary>The path of the serving certificate (PEM). Empty: a self-signed one in <see cref="CertDir"/> is used.</summary>
    public string TlsCertFile { get; init; } = "";

    /// <summary>The path of the private key for <see cref="TlsCertFile"/>.</summary>
    public string TlsPrivateKeyFile { get; init; } = "";

    /// <summary>The directory of the self-signed serving certificate, used if <see cref="TlsCertFile"/> is empty.</summary>
    public string CertDir { get; init; } = "";

    /// <summary>The path of the CA bundle that verifies client certificates. Empty: they do not authenticate users.</summary>
    public string ClientCaFile { get; init; } = "";

    /// <summary>Folder of the programs that <see cref="ProgramEndpoint"/> serves. Empty: no programs are served.</summary>
    public string ProgramsDir { get; init; } = "";

    /// <summary>True if webhooks, aggregated APIs and proxies reach only what lies behind the tunnel of a node.</summary>
    public bool UsesOnlyTunnels { get; init; }

    internal EmbeddingHooks? Hooks { get; init; }

    /// <summary>Replaces the share of the memory in which the watch cache holds Secrets and ConfigMaps whole.</summary>
    internal long? WholeBytesMax { get; init; }

    /// <summary>The range of service cluster IPs: one CIDR, or two separated by a comma for dual-stack.</summary>
    public string ServiceClusterIpRange { get; init; } = "10.0.0.0/24";

    /// <summary>The range of node ports, as <c>low-high</c> with both ends included.</summary>
    public string ServiceNodePortRange { get; init; } = "30000-32767";

    /// <summary>The accepted issuers of service account tokens. New tokens name the first.</summary>
    public IReadOnlyList<string> ServiceAccountIssuers { get; init; } = [];

    /// <summary>The paths of the PEM keys that verify service account tokens.</summary>
    public IReadOnlyList<string> ServiceAccountKeyFiles { get; init; } = [];

    /// <summary>The path of the private key that signs service account tokens. Empty: no tokens are issued.</summary>
    public string ServiceAccountSigningKeyFile { get; init; } = "";

    /// <summary>The maximum lifetime that a TokenRequest is granted. Zero means unlimited.</summary>
    public TimeSpan ServiceAccountMaxTokenExpiration { get; init; }

    /// <summary>The audiences that this server accepts in tokens. Empty: <see cref="ServiceAccountIssuers"/>.</summary>
    public IReadOnlyList<string> ApiAudiences { get; init; } = [];

    /// <summary>The authorizers in order: AlwaysAllow, AlwaysDeny, Node, RBAC or Webhook.</summary>
    public IReadOnlyList<string> AuthorizationModes { get; init; } = ["AlwaysAllow"];

    /// <summary>True if requests without credentials run as system:anonymous instead of failing with 401.</summary>
    public bool AnonymousAuth { get; init; } = true;

    /// <summary>True if --anonymous-auth was set explicitly. The authentication configuration must then not set <c>anonymous</c>.</summary>
    public bool IsAnonymousAuthGiven { get; init; }

    /// <summary>The OIDC issuer of the --oidc-* flags, or null. <see cref="AuthenticationConfig"/> is the alternative.</summary>
    public OidcOptions? Oidc { get; init; }

    /// <summary>The path of an AuthenticationConfiguration file; empty for none.</summary>
    public string AuthenticationConfig { get; init; } = "";

    /// <summary>The TokenReview webhook for tokens that no other authenticator accepts.</summary>
    public WebhookOptions AuthenticationWebhook { get; init; } = WebhookOptions.None;

    /// <summary>The SubjectAccessReview webhook of the authorization mode Webhook.</summary>
    public WebhookOptions AuthorizationWebhook { get; init; } = WebhookOptions.None;

    /// <summary>The path of an AuthorizationConfiguration file that replaces <see cref="AuthorizationModes"/>; empty for none.</summary>
    public string AuthorizationConfig { get; init; } = "";

    /// <summary>True if the bootstrap token secrets in kube-system authenticate requests.</summary>
    public bool EnableBootstrapTokenAuth { get; init; }

    /// <summary>The path of a CSV file with static bearer tokens; empty for none.</summary>
    public string TokenAuthFile { get; init; } = "";

    /// <summary>The path of the client certificate for connections to kubelets.</summary>
    public string KubeletClientCertificate { get; init; } = "";

    /// <summary>The path of the private key for <see cref="KubeletClientCertificate"/>.</summary>
    public string KubeletClientKey { get; init; } = "";

    /// <summary>The path of the CA bundle that verifies the kubelets' serving certificates.</summary>
    public string KubeletCertificateAuthority { get; init; } = "";

    /// <summary>The node address types for connections to kubelets, in order of preference.</summary>
    public IReadOnlyList<string> KubeletPreferredAddressTypes { get; init; } = ["Hostname", "InternalDNS", "InternalIP", "ExternalDNS",
        "ExternalIP"];

    /// <summary>How long Events are kept.</summary>
    public TimeSpan EventTtl { get; init; } = TimeSpan.FromHours(1);

    /// <summary>The path of the audit policy file. Empty: auditing is off.</summary>
    public string AuditPolicyFile { get; init; } = "";

    /// <summary>The path of the audit log; <c>-</c> is standard output, and empty means no log file.</summary>
    public string AuditLogPath { get; init; } = "";

    /// <summary>The audit log's rotation: megabytes per file, number of backups, and their age in days. 0 means unlimited.</summary>
    public (int Megabytes, int Files, int Days) AuditLogLimits { get; init; }

    /// <summary>The audit webhook, which can be used with or without the log file; null for none.</summary>
    public AuditWebhookOptions? AuditWebhook { get; init; }

    /// <summary>The path of the EncryptionConfiguration for encryption at rest. Empty: objects are stored unencrypted.</summary>
    public string EncryptionProviderConfig { get; init; } = "";

    /// <summary>The TLS versions and cipher suites that the server accepts.</summary>
    public ServerTlsRules Tls { get; init; } = ServerTlsRules.Usual;

    /// <summary>
    /// True if API Priority and Fairness queues requests; its priority levels share the sum of the two in-flight limits. Otherwise a
    /// request above its limit is refused with 429.
    /// </summary>
    public bool PriorityAndFairness { get; init; } = true;

    /// <summary>The maximum number of concurrent read requests; 0 means unlimited.</summary>
    public int MaxRequestsInflight { get; init; } = 400;

    /// <summary>The maximum number of concurrent write requests; 0 means unlimited.</summary>
    public int MaxMutatingRequestsInflight { get; init; } = 200;

    /// <summary>The timeout of requests that are not long-running.</summary>
    public TimeSpan RequestTimeout { get; init; } = TimeSpan.FromSeconds(60);

    /// <summary>The minimum time that a watch without its own timeout is kept open.</summary>
    public TimeSpan MinRequestTimeout { get; init; } = TimeSpan.FromSeconds(1800);

    /// <summary>The path of the CA bundle that verifies the client certificates of front proxies.</summary>
    public string RequestHeaderClientCaFile { get; init; } = "";

    /// <summary>The path of the client certificate that the server presents to aggregated API servers.</summary>
    public string ProxyClientCertFile { get; init; } = "";

    /// <summary>The path of the private key for <see cref="ProxyClientCertFile"/>.</summary>
    public string ProxyClientKeyFile { get; init; } = "";

    /// <summary>The allowed common names of front proxy certificates. Empty: any name.</summary>
    public IReadOnlyList<string> RequestHeaderAllowedNames { get; init; } = [];

    /// <summary>The headers in which a front proxy sends the user name.</summary>
    public IReadOnlyList<string> RequestHeaderUsernameHeaders { get; init; } = [];

    /// <summary>The headers in which a front proxy sends the user's groups.</summary>
    public IReadOnlyList<string> RequestHeaderGroupHeaders { get; init; } = [];

    /// <summary>The prefixes of the headers in which a front proxy sends the user's extra attributes.</summary>
    public IReadOnlyList<string> RequestHeaderExtraHeadersPrefix { get; init; } = [];

    /// <summary>The APIs that --runtime-config enables or disables.</summary>
    public RuntimeConfig RuntimeConfig { get; init; } = new([]);

    /// <summary>The admission plugins to enable in addition to the default ones.</summary>
    public IReadOnlyList<string> EnableAdmissionPlugins { get; init; } = [];

    /// <summary>The default admission plugins to disable.</summary>
    public IReadOnlyList<string> DisableAdmissionPlugins { get; init; } = [];

    /// <summary>The path of an AdmissionConfiguration file with plugin settings; empty for none.</summary>
    public string AdmissionControlConfigFile { get; init; } = "";

    /// <summary>Resources that are kept in other stores than <see cref="EtcdServers"/>.</summary>
    internal IReadOnlyList<StoreOverride> EtcdOverrides { get; init; } = [];

    /// <summary>How long the store may take to answer the checks of <c>/livez</c> and of <c>/readyz</c>.</summary>
    internal (TimeSpan Live, TimeSpan Ready) EtcdCheckTimeouts { get; init; } = (TimeSpan.FromSeconds(2), TimeSpan.FromSeconds(2));

    /// <summary>For how many seconds new Events share one etcd lease.</summary>
    internal long LeaseReuseSeconds { get; init; } = 60;

    internal ListenerOptions Listener { get; init; } = new();

    /// <summary>Regular expressions for the origins of web pages that may call the server.</summary>
    internal IReadOnlyList<string> CorsAllowedOrigins { get; init; } = [];

    /// <summary>The directives of the Strict-Transport-Security header. Empty: the header is not sent.</summary>
    internal IReadOnlyList<string> HstsDirectives { get; init; } = [];

    /// <summary>The host, with or without a port, in links to this server; empty for <see cref="AdvertiseAddress"/>.</summary>
    internal string ExternalHostname { get; init; } = "";

    /// <summary>The JWKS URI in the OIDC discovery document; empty for this server's own path.</summary>
    internal string ServiceAccountJwksUri { get; init; } = "";

    /// <summary>True if the tokens of projected volumes are valid for a year, for clients that do not reload them.</summary>
    internal bool ExtendsProjectedTokens { get; init; } = true;

    internal IReadOnlyList<string> RequestHeaderUidHeaders { get; init; } = [];

    /// <summary>The default tolerationSeconds of pods for the not-ready and unreachable taints.</summary>
    internal (long NotReady, long Unreachable) DefaultTolerations { get; init; } = (300, 300);

    internal bool AllowsPrivileged { get; init; } = true;

    /// <summary>The Unix socket of an external signer of service account tokens. Empty: the key files are used.</summary>
    internal string ServiceAccountSigningEndpoint { get; init; } = "";

    /// <summary>The timeout for connecting to a kubelet.</summary>
    internal TimeSpan KubeletTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Aggregated API servers are reached at an endpoint of their service, not at its cluster IP.</summary>
    internal bool AggregatorRouting { get; init; }

    /// <summary>A redirect from an aggregated API server becomes a 502.</summary>
    internal bool RejectsAggregatedRedirects { get; init; } = true;

    internal AuditLogForm AuditLogForm { get; init; } = new();

    /// <summary>The path of a TracingConfiguration file. Empty: tracing is off.</summary>
    internal string TracingConfigFile { get; init; } = "";

    internal ReportedVersion Version { get; init; } = ReportedVersion.Own;

    /// <summary>The pages <c>/statusz</c> and <c>/flagz</c>; null for a server that was not started from flags.</summary>
    internal ComponentPages? Pages { get; init; }
}

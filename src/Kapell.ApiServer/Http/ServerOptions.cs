using Kapell.ApiServer.Registry;
using Kapell.Client.Certificates;
using Kapell.Component.Ports;
using Kapell.Component.Settings;

namespace Kapell.ApiServer.Http;

/// <summary>The command line of the server, parsed (upstream's flag names in kebab case).</summary>
public sealed record ServerOptions
{
    public required IReadOnlyList<string> EtcdServers { get; init; }

    /// <summary>The client learns of the store's other members by itself.</summary>
    public bool EtcdFollowMembers { get; init; }

    public string EtcdCaFile { get; init; } = "";

    public string EtcdCertFile { get; init; } = "";

    public string EtcdKeyFile { get; init; } = "";

    /// <summary>Socket of the part that keeps the cluster's history; empty without one.</summary>
    internal string HistorySocket { get; init; } = "";

    public string EtcdPrefix { get; init; } = "/registry";

    public TimeSpan EtcdCompactionInterval { get; init; } = TimeSpan.FromMinutes(5);

    public string BindAddress { get; init; } = "0.0.0.0";

    public int SecurePort { get; init; } = 6443;

    public string AdvertiseAddress { get; init; } = "";

    /// <summary>The servers themselves keep the endpoints of the service <c>kubernetes</c>.</summary>
    public bool KeepsEndpoints { get; init; } = true;

    /// <summary>After a stop is asked for, requests are served so much longer, while the server says that it is not ready.</summary>
    public TimeSpan ShutdownDelay { get; init; }

    /// <summary>The share of HTTP/2 requests whose client is asked to connect anew, so that it may find another server.</summary>
    public double GoawayChance { get; init; }

    public string TlsCertFile { get; init; } = "";

    public string TlsPrivateKeyFile { get; init; } = "";

    public string CertDir { get; init; } = "";

    public string ClientCaFile { get; init; } = "";

    /// <summary>Folder of the programs that <see cref="ProgramEndpoint"/> serves. Empty: no programs are served.</summary>
    public string ProgramsDir { get; init; } = "";

    /// <summary>One or two CIDRs, comma-separated.</summary>
    public string ServiceClusterIpRange { get; init; } = "10.0.0.0/24";

    public string ServiceNodePortRange { get; init; } = "30000-32767";

    public IReadOnlyList<string> ServiceAccountIssuers { get; init; } = [];

    public IReadOnlyList<string> ServiceAccountKeyFiles { get; init; } = [];

    public string ServiceAccountSigningKeyFile { get; init; } = "";

    public TimeSpan ServiceAccountMaxTokenExpiration { get; init; }

    public IReadOnlyList<string> ApiAudiences { get; init; } = [];

    public IReadOnlyList<string> AuthorizationModes { get; init; } = ["AlwaysAllow"];

    public bool AnonymousAuth { get; init; } = true;

    /// <summary>The flag was given, so no file may say otherwise.</summary>
    public bool IsAnonymousAuthGiven { get; init; }

    /// <summary>An issuer whose tokens are credentials; null: none, unless <see cref="AuthenticationConfig"/> has some.</summary>
    public OidcOptions? Oidc { get; init; }

    /// <summary>File with issuers of tokens; empty: none.</summary>
    public string AuthenticationConfig { get; init; } = "";

    /// <summary>Is asked about tokens that nobody here knows.</summary>
    public WebhookOptions AuthenticationWebhook { get; init; } = WebhookOptions.None;

    /// <summary>What the mode Webhook asks.</summary>
    public WebhookOptions AuthorizationWebhook { get; init; } = WebhookOptions.None;

    /// <summary>File with authorizers, instead of <see cref="AuthorizationModes"/>; empty: none.</summary>
    public string AuthorizationConfig { get; init; } = "";

    public bool EnableBootstrapTokenAuth { get; init; }

    public string TokenAuthFile { get; init; } = "";

    public string KubeletClientCertificate { get; init; } = "";

    public string KubeletClientKey { get; init; } = "";

    public string KubeletCertificateAuthority { get; init; } = "";

    public IReadOnlyList<string> KubeletPreferredAddressTypes { get; init; } = ["Hostname", "InternalDNS", "InternalIP", "ExternalDNS",
        "ExternalIP"];

    public TimeSpan EventTtl { get; init; } = TimeSpan.FromHours(1);

    /// <summary>Which requests are written down; empty: none.</summary>
    public string AuditPolicyFile { get; init; } = "";

    public string AuditLogPath { get; init; } = "";

    /// <summary>Megabytes of one file, and how many old files are kept for how many days; 0 is no limit.</summary>
    public (int Megabytes, int Files, int Days) AuditLogLimits { get; init; }

    /// <summary>Where records are sent, beside the file or instead of it; null: nowhere.</summary>
    public AuditWebhookOptions? AuditWebhook { get; init; }

    /// <summary>File with the keys by which objects are encrypted in the store; empty: they lie there in the clear.</summary>
    public string EncryptionProviderConfig { get; init; } = "";

    /// <summary>Versions and ciphers for clients.</summary>
    public ServerTlsRules Tls { get; init; } = ServerTlsRules.Usual;

    /// <summary>
    /// True: API Priority and Fairness queues requests, and its priority levels share the sum of both limits below. False: a request above
    /// its limit is refused with 429.
    /// </summary>
    public bool PriorityAndFairness { get; init; } = true;

    public int MaxRequestsInflight { get; init; } = 400;

    public int MaxMutatingRequestsInflight { get; init; } = 200;

    public TimeSpan RequestTimeout { get; init; } = TimeSpan.FromSeconds(60);

    public TimeSpan MinRequestTimeout { get; init; } = TimeSpan.FromSeconds(1800);

    public string RequestHeaderClientCaFile { get; init; } = "";

    /// <summary>Shown to servers that extend this one.</summary>
    public string ProxyClientCertFile { get; init; } = "";

    public string ProxyClientKeyFile { get; init; } = "";

    public IReadOnlyList<string> RequestHeaderAllowedNames { get; init; } = [];

    public IReadOnlyList<string> RequestHeaderUsernameHeaders { get; init; } = [];

    public IReadOnlyList<string> RequestHeaderGroupHeaders { get; init; } = [];

    public IReadOnlyList<string> RequestHeaderExtraHeadersPrefix { get; init; } = [];

    /// <summary>APIs that are on or off by wish.</summary>
    public RuntimeConfig RuntimeConfig { get; init; } = new([]);

    public IReadOnlyList<string> EnableAdmissionPlugins { get; init; } = [];

    public IReadOnlyList<string> DisableAdmissionPlugins { get; init; } = [];

    /// <summary>File with settings of single plugins; empty: none have any.</summary>
    public string AdmissionControlConfigFile { get; init; } = "";

    /// <summary>Resources that are kept in other stores than <see cref="EtcdServers"/>.</summary>
    internal IReadOnlyList<StoreOverride> EtcdOverrides { get; init; } = [];

    /// <summary>How long the store may take to answer the checks of <c>/livez</c> and of <c>/readyz</c>.</summary>
    internal (TimeSpan Live, TimeSpan Ready) EtcdCheckTimeouts { get; init; } = (TimeSpan.FromSeconds(2), TimeSpan.FromSeconds(2));

    /// <summary>For how many seconds new events share one lease of the store.</summary>
    internal long LeaseReuseSeconds { get; init; } = 60;

    internal ListenerOptions Listener { get; init; } = new();

    /// <summary>Regular expressions for the origins of web pages that may call the server.</summary>
    internal IReadOnlyList<string> CorsAllowedOrigins { get; init; } = [];

    /// <summary>The directives of the header Strict-Transport-Security; none: no such header.</summary>
    internal IReadOnlyList<string> HstsDirectives { get; init; } = [];

    /// <summary>The host, with or without a port, in links to this server; empty for <see cref="AdvertiseAddress"/>.</summary>
    internal string ExternalHostname { get; init; } = "";

    /// <summary>The JWKS URI in the OIDC discovery document; empty for this server's own path.</summary>
    internal string ServiceAccountJwksUri { get; init; } = "";

    /// <summary>Projected tokens are accepted for a year.</summary>
    internal bool ExtendsProjectedTokens { get; init; } = true;

    internal IReadOnlyList<string> RequestHeaderUidHeaders { get; init; } = [];

    /// <summary>The seconds that pods tolerate a node that is not ready, or unreachable, unless they say otherwise.</summary>
    internal (long NotReady, long Unreachable) DefaultTolerations { get; init; } = (300, 300);

    internal bool AllowsPrivileged { get; init; } = true;

    /// <summary>The longest time to connect to a kubelet.</summary>
    internal TimeSpan KubeletTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Aggregated API servers are reached at an endpoint of their service, not at its cluster IP.</summary>
    internal bool AggregatorRouting { get; init; }

    /// <summary>A redirect from an aggregated API server becomes a 502.</summary>
    internal bool RejectsAggregatedRedirects { get; init; }

    internal AuditLogForm AuditLogForm { get; init; } = new();

    /// <summary>File with a TracingConfiguration; empty: no spans are made.</summary>
    internal string TracingConfigFile { get; init; } = "";

    internal ReportedVersion Version { get; init; } = ReportedVersion.Own;

    /// <summary>The pages <c>/statusz</c> and <c>/flagz</c>; null for a server that was not started from flags.</summary>
    internal ComponentPages? Pages { get; init; }
}

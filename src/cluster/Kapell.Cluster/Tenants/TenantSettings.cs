using System.Text;
using System.Text.Json;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Settings;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Tenants;

/// <summary>What a hosted control plane's pod gets from its manager.</summary>
/// <param name="Volume">The folder at which the claim is mounted.</param>
/// <param name="Spec">See <see cref="TenantObjects.SettingsVariable"/>.</param>
internal sealed record TenantSettings(string Volume, JsonElement Spec, TenantKeys Keys)
{
    /// <summary>The ranges differ from those of <c>kapell up</c>, because a node may be a pod of such a cluster.</summary>
    public const string PodRange = "172.28.0.0/16", ServiceRange = "172.29.0.0/16";

    /// <summary>The zero-based index of the pod among the cluster's replicas.</summary>
    public int Replica { get; init; }

    /// <summary>The pod's IP, for the other replicas.</summary>
    public string Address { get; init; } = "127.0.0.1";

    /// <summary>The ports of each replica. The store's differ, so that members' URLs stay unique when two pods swap their IPs.</summary>
    public Func<int, (int Store, int Peer, int Api, int State)> PortsOf { get; init; } =
        static replica => (2379 + (2 * replica), 2380 + (2 * replica), TenantState.ApiPort, TenantState.Port);

    public (int Store, int Peer, int Api, int State) Ports => PortsOf(Replica);

    public int EgressPort { get; init; } = TenantState.EgressPort;

    /// <summary>The ports of the ingress, on the loopback.</summary>
    public (int Http, int Https) IngressPorts { get; init; } = (8080, 8443);

    /// <summary>The folder with a mounted Secret for each field of the spec that names one.</summary>
    public string Secrets { get; init; } = TenantObjects.SecretsFolder;

    /// <summary>The program's S3 client, for a URL, a reader of AWS's variables, and a transport.</summary>
    public required Func<Uri, Func<string, string?>, HttpMessageHandler, IBucket> OpenBucket { get; init; }

    public bool IsReplicated => Spec.Long("replicas") > 1;

    /// <summary>True if the spec names a bucket, a provider of nodes or an OIDC issuer.</summary>
    public bool CallsOutside =>
        Spec.Get("backup").Has("bucket") || Spec.Get("from").Has("backup") || Spec.Has(ExternalGroups.Field) || Spec.Has("oidc");

    /// <summary>The address of the ports that the manager and the other replicas use.</summary>
    public string BindAddress { get; init; } = System.Net.Sockets.Socket.OSSupportsIPv6 ? "::" : "0.0.0.0";

    public ClusterLayout Layout => LayoutIn(Volume);

    /// <summary>The beginning of the names of this replica's objects in a bucket.</summary>
    public string NameInBucket => $"{Spec.Text("volume")}-{Replica}";

    /// <summary>The part of a <see cref="NameInBucket"/> that all replicas of a cluster have in common.</summary>
    public static string SharedPartOf(string nameInBucket) => nameInBucket[..(nameInBucket.LastIndexOf('-') + 1)];

    /// <summary>The store's limit. Caches and controllers hold each object again, and backups need room beside the store.</summary>
    public long QuotaBytes => Sizing.QuotaOf(Spec);

    public NodeGroupSpec? Simulated => HostedCluster.GroupsOf(Spec).FirstOrDefault(static g => g.IsSimulated);

    /// <summary>The options of a control plane on the loopback, which connects to nothing outside.</summary>
    public ClusterOptions Closed => In(Layout, new()
    {
        DataDir = Layout.DataDir,
        NodeName = NameOf(Replica),
        NodeIp = "127.0.0.1",
        BindAddress = "127.0.0.1",
        Offline = true,
        HasNoNode = true,
        IsHosted = true,
        EtcdPort = Ports.Store,
        EtcdPeerPort = Ports.Peer,
        SecurePort = Ports.Api,
        LeaderElection = false,
        Disabled = ["history"],
        TlsNames = [Spec.Text("serverName"), .. DnsNames],
        MachinesSocket = Path.Combine(Volume, "machines.sock"),
        ComponentFlags =
        [
            new("apiserver", "only-tunnels", "true"), new("apiserver", "audit-log-maxsize", "10"),
            new("apiserver", "audit-log-maxbackup", "1"),
            new("etcd", "quota-backend-bytes", $"{QuotaBytes}"), new("etcd", "wal-segment-mib", "1"),
            new("etcd", "enable-grpc-gateway", "false"),
        ],
    });

    public ClusterOptions Serving => Closed with
    {
        BindAddress = IsReplicated ? Address : Closed.BindAddress,
        Disabled = Spec.Bool("history") ? [] : Closed.Disabled,
        HistorySocket = Path.Combine(Volume, "run", "history.sock"),
        SimulatedNodes = Simulated?.Min ?? 0,
        SimulatedNodesMax = Simulated is { } group && group.Max > group.Min ? group.Max : 0,
        ComponentFlags =
        [
            .. Closed.ComponentFlags, new("apiserver", "bind-address", BindAddress),
            new("story", "max-megabytes", $"{(Bytes("storage") / 16) >> 20}"),
            .. Spec.Bool("holdPods") ? WithoutEviction : [],
            .. !IsReplicated ? Alone : [new("etcd", "listen-client-urls", UrlOf(BindAddress, Ports.Store))],
            .. Simulated is not { } nodes ? (ComponentFlag[])[] : [new("simulated-nodes", "node-group", nodes.Name),
                new("simulated-nodes", "node-cpu", nodes.Cpu), new("simulated-nodes", "node-memory", nodes.Memory)],
        ],
    };

    /// <summary>A single member has no peers to time or to follow, and each tick would wake an idle process.</summary>
    private static ComponentFlag[] Alone =>
    [
        new("etcd", "heartbeat-interval", "1000"), new("etcd", "election-timeout", "5000"),
        new("apiserver", "etcd-follow-members", "false"), new("apiserver", "endpoint-reconciler-type", "single"),
    ];

    /// <summary>The nodes of a held cluster are down on purpose, and an evicted pod without a controller would not return.</summary>
    private static ComponentFlag[] WithoutEviction => [new("controller-manager", "controllers", "-taint-eviction-controller")];

    private IEnumerable<string> DnsNames =>
        Spec.Items("formerDnsNames").Select(static name => name.ToString()).Prepend(Spec.Text("dnsName")).Except([""]);

    /// <summary>Moves options to a data folder, with its ranges: a fork of an ordinary cluster keeps the original's.</summary>
    public static ClusterOptions In(ClusterLayout layout, ClusterOptions options) => options with
    {
        DataDir = layout.DataDir,
        ClusterCidr = TextOf(layout.PodNetworkFile) ?? PodRange,
        ServiceCidr = TextOf(layout.ConfFile("service-cidr")) ?? ServiceRange,
    };

    public static string NameOf(int replica) => replica == 0 ? "hosted" : $"hosted{replica}";

    public static string UrlOf(string address, int port) => "https://" + DualStack.WithPort(address, port);

    public static ClusterLayout LayoutIn(string volume) => new(Path.Combine(volume, "cluster"));

    /// <summary>A marker file that exists in a fork.</summary>
    public static string ForkFile(ClusterLayout layout) => layout.ConfFile(Servers.ClusterState.HostedForkName);

    /// <summary>
    /// A marker file that exists from the founding of a replicated store until its founder has seen another voter. The file is empty,
    /// except beside a copied store that has not been opened.
    /// </summary>
    public static string FounderFile(ClusterLayout layout) => layout.ConfFile("founder");

    /// <summary>Gives a new data folder the CA and the recovery phrase that the manager has made.</summary>
    public void WriteKeys(ClusterLayout layout)
    {
        Directory.CreateDirectory(layout.Pki);
        foreach ((string name, string text) in ((string, string)[])[("ca.key", Keys.Key), ("ca.crt", Keys.Certificate),
            (ClusterLayout.PhraseName, Keys.Phrase)])
        {
            if (!File.Exists(layout.PkiFile(name)))
            {
                PrivateFile.Write(layout.PkiFile(name), Encoding.ASCII.GetBytes(text));
            }
        }
    }

    /// <returns>Null if the field's Secret or its entry is missing.</returns>
    public string? SecretOf(string field, string name) => TextOf(Path.Combine(Secrets, field, name));

    private static string? TextOf(string file) => File.Exists(file) ? File.ReadAllText(file).Trim() : null;

    private long Bytes(string field) => Quantity.Parse(Spec.Text(field)).Value;
}

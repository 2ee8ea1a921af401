using System.Net;
using Kapell.Consul.Api;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Settings;

/// <summary>An agent's configuration. A port of -1 is closed.</summary>
internal sealed class AgentSettings
{
    public const int AgentPortDefault = 8301, WanPortDefault = 8302;
    private const int ValueBytesDefault = 512 << 10, ValueBytesLimit = 16 << 20, ServersMax = 7;
    private const string Reloadable = "service services check checks watches node_meta log_level retry_join start_join "
        + "dns_config.node_ttl dns_config.service_ttl dns_config.only_passing dns_config.enable_* dns_config.a_record_limit "
        + "dns_config.udp_answer_limit dns_config.allow_stale dns_config.max_stale dns_config.soa "
        + "acl.tokens.default acl.tokens.agent* acl.tokens.dns acl.tokens.config_file_service_registration acl_token acl_agent_*";
    private readonly List<string> _warnings = [];
    private readonly (string Path, string Text)[] _fixed;

    /// <param name="fields">Gets each problem through <see cref="Fields.Refuse"/>.</param>
    public AgentSettings(Fields fields)
    {
        Fields ports = fields.Block("ports");
        Fields limits = fields.Block("limits");
        ReadIdentity(fields);
        ReadAgentAddresses(fields, ports);
        ReadTaggedAddresses(fields);
        ReadJoins(fields);
        Security = new SecuritySettings(fields, Datacenter, IsServer, _warnings);
        Http = new HttpSettings(fields, limits);
        Log = LogSettings.Of(fields);
        Dns = new DnsSettings(fields.Block("dns_config"));
        Checks = CheckSettings.Of(fields, Node);
        ReloadsItself = fields.Switch("auto_reload_config");
        Autopilot = AutopilotSettings.Default.With(fields.Block("autopilot"));
        ReadClientAddresses(fields, ports);
        ReadLimits(fields, limits);
        ReadDns(fields);
        ReadMesh(fields, ports);
        ReadDefinitions(fields);

        // Metrics are computed when they are read, so they need no retention.
        fields.Block("telemetry").Skip("prometheus_retention_time");

        // These count only with auto_config.enabled, which is refused.
        fields.Block("auto_config").Skip("intro_token", "intro_token_file", "server_addresses", "dns_sans", "ip_sans");
        UnusedSettings.Review(fields, _warnings);

        // A reload may name other files for TLS, but cannot turn it on or off.
        _fixed = [.. fields.Leaves()
            .Where(static s => !UnusedSettings.Covers(Reloadable, s.Path) && !UnusedSettings.IsTuning(s.Path))
            .Select(static s => s.Path.Split('.')[^1] is "ca_file" or "ca_path" or "cert_file" or "key_file" ? (s.Path, "") : s)];
    }

    /// <summary>One line for each setting that has no effect.</summary>
    public string[] Warnings => [.. _warnings.Distinct()];

    public bool IsDev { get; private set; }
    public bool IsServer { get; private set; }

    /// <summary>The number of servers that found the data centre together; 0 for a server that only joins.</summary>
    public int Expect { get; set; }

    /// <summary>True for the server of a cluster's copy. It founds a data centre alone, and joins no agent of the original.</summary>
    public bool IsDetached { get; private set; }
    public string DataDirectory { get; private set; } = "";
    public string PidFile { get; private set; } = "";
    public string Kubeconfig { get; private set; } = "";
    public string Node { get; private set; } = "";
    public string NodeId { get; private set; } = "";
    public string Datacenter { get; private set; } = "";
    public string Domain { get; private set; } = "";
    public Dictionary<string, string>? Meta { get; private set; }
    public IPAddress Bind { get; private set; } = IPAddress.Any;
    public IPAddress Advertise { get; private set; } = IPAddress.Any;

    /// <summary>The address for other data centres; null if it is <see cref="Advertise"/>.</summary>
    public IPAddress? AdvertiseWan { get; private set; }

    /// <summary>The port for other data centres; null if it is <see cref="AdvertisedAgentPort"/>.</summary>
    public int? AdvertisedWanPort { get; private set; }
    public IPEndPoint[] AgentListeners { get; private set; } = [];
    public EndPoint[] HttpListeners { get; private set; } = [];
    public EndPoint[] HttpsListeners { get; private set; } = [];
    public IPEndPoint[] DnsListeners { get; private set; } = [];
    public int HttpPort { get; private set; }
    public int HttpsPort { get; private set; }
    public int DnsPort { get; private set; }
    public int StorePort { get; private set; }
    public int AgentPort { get; private set; }
    public int AdvertisedStorePort { get; private set; }
    public int AdvertisedAgentPort { get; private set; }
    public string[] StartJoin { get; private set; } = [];
    public string[] RetryJoin { get; private set; } = [];
    public AutoJoin[] AutoJoins { get; private set; } = [];
    public string[] JoinWan { get; private set; } = [];
    public TimeSpan RetryInterval { get; private set; }
    public string[] Recursors { get; private set; } = [];
    public SecuritySettings Security { get; }
    public HttpSettings Http { get; }
    public LogSettings Log { get; private set; }

    /// <summary>The rules that this server applies as the leader, until the API has stored others.</summary>
    public AutopilotSettings Autopilot { get; }
    public bool Ui { get; private set; }
    public bool Connect { get; private set; }

    /// <summary>The verdict on a connection that no intention matches; null leaves it to the default ACL policy.</summary>
    public bool? AllowsUnmatched { get; private set; }
    public bool MergesProxyDefaults { get; private set; }

    /// <summary>The entries that this server creates when it becomes the leader, unless they exist.</summary>
    public ConfigEntry[] ConfigEntries { get; private set; } = [];

    /// <summary>The lifetime of a service's certificate in the mesh.</summary>
    public TimeSpan LeafTtl { get; private set; }

    /// <summary>The first port that a sidecar is given; 0 if each must name its own.</summary>
    public int SidecarPortMin { get; private set; }
    public int SidecarPortMax { get; private set; }
    public bool RunsLocalScripts { get; private set; }
    public bool RunsRemoteScripts { get; private set; }
    public bool LeavesOnTerminate { get; private set; }
    public bool LeavesOnInterrupt { get; private set; }
    public TimeSpan SessionTtlMin { get; private set; }
    public int ValueBytesMax { get; private set; }
    public int TransactionBytesMax { get; private set; }

    /// <summary>A second domain with the same names; null for none.</summary>
    public string? AltDomain { get; private set; }
    public DnsSettings Dns { get; private set; }
    public CheckSettings Checks { get; }

    /// <summary>True shows the nodes and services of other data centres at their WAN addresses.</summary>
    public bool TranslatesWan { get; private set; }

    /// <summary>The node's addresses beside <c>lan</c> and <c>wan</c>.</summary>
    public Dictionary<string, string> TaggedAddresses { get; private set; } = [];

    /// <summary>How long this server, as the leader, keeps a failed agent's node; null for the default.</summary>
    public TimeSpan? ReconnectTimeout { get; private set; }

    /// <summary>How long the leader is to keep this agent's node after a failure; null leaves it to the leader.</summary>
    public TimeSpan? OwnReconnectTimeout { get; private set; }

    /// <summary>The UUID in the trust domain of a new CA; null for a random one.</summary>
    public string? ClusterId { get; private set; }
    public string PageRoot { get; private set; } = "/ui";
    public bool ReloadsItself { get; }

    /// <summary>The files and folders of the configuration, and of its certificates.</summary>
    public string[] Paths { get; set; } = [];
    public Registration[] Registrations { get; private set; } = [];
    public WatchDefinition[] Watches { get; private set; } = [];

    /// <summary>Takes over the reloaded values that the agent's parts read at each use.</summary>
    /// <returns>The changed settings that need a restart.</returns>
    public string[] Adopt(AgentSettings next)
    {
        Meta = next.Meta;
        RetryJoin = next.RetryJoin;
        AutoJoins = next.AutoJoins;
        Dns = next.Dns;
        Paths = next.Paths;
        Log = Log with { Level = next.Log.Level };
        return [.. next._fixed.Except(_fixed).Union(_fixed.Except(next._fixed)).Select(static s => s.Path.Split('.')[0]).Distinct()];
    }

    private static int PortOf(Fields ports, string name, int otherwise)
    {
        int port = ports.Number(name, otherwise);
        ports.RefuseIf(port > ushort.MaxValue, $"{port} is no port for {name}");
        return port is > 0 and <= ushort.MaxValue ? port : -1;
    }

    private static List<T> Definitions<T>(Fields fields, string[] names, Func<Fields, T?> read) where T : class
    {
        List<T> definitions = [];
        foreach (string name in names)
        {
            foreach (Fields block in fields.Blocks(name))
            {
                string title = name != "watches" && block.Text("name") is { Length: > 0 } own ? $"{name} \"{own}\"" : name;
                if (fields.Convert(title, () => read(block), null) is { } definition)
                {
                    definitions.Add(definition);
                }
                else
                {
                    block.SkipRest();
                }
            }
        }

        return definitions;
    }

    private void ReadIdentity(Fields fields)
    {
        IsDev = fields.Switch("dev");
        IsServer = fields.Switch("server", IsDev);
        Expect = fields.Number("bootstrap_expect");
        if (fields.Switch("bootstrap", IsDev && IsServer && !fields.Has("bootstrap_expect")) && Expect == 0)
        {
            Expect = 1;
        }

        DataDirectory = fields.Text("data_dir");
        PidFile = fields.Text("pid_file");
        Kubeconfig = fields.Text("kubeconfig");
        Node = fields.Text("node_name") is { Length: > 0 } name ? name : Environment.MachineName;
        NodeId = fields.Text("node_id").ToLowerInvariant();
        Datacenter = fields.Text("datacenter", "dc1").ToLowerInvariant();
        Meta = fields.Convert("node_meta", () => CatalogInput.Meta(fields.Map("node_meta"), "invalid"), null);
        LeavesOnTerminate = fields.Switch("leave_on_terminate", !IsServer);
        LeavesOnInterrupt = !fields.Switch("skip_leave_on_interrupt", IsServer);

        fields.RefuseIf(DataDirectory.Length == 0 && !IsDev, "data_dir cannot be empty");
        fields.RefuseIf(Node.Any(char.IsControl), "node_name cannot hold control characters");
        fields.RefuseIf(NodeId.Length > 0 && !Uuid.IsValid(NodeId), "node_id must be a UUID");
        fields.RefuseIf(Datacenter.Length == 0 || !Datacenter.All(static c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_'),
            $"datacenter cannot be \"{Datacenter}\". Please use only [a-z0-9-_].");
        fields.RefuseIf(Expect is < 0 or > ServersMax, $"bootstrap_expect must be between 0 and {ServersMax}");
        fields.RefuseIf(!IsServer && (Expect > 0 || Kubeconfig.Length > 0), "bootstrap and kubeconfig require 'server = true'");
    }

    private void ReadAgentAddresses(Fields fields, Fields ports)
    {
        Bind = fields.Address("bind_addr") ?? (IsDev ? IPAddress.Loopback : IPAddress.Any);
        Advertise = fields.Address("advertise_addr")
            ?? (Addresses.IsAny(Bind) ? fields.Convert("bind_addr", () => Addresses.OfMachine(Bind), IPAddress.Loopback) : Bind);
        AdvertiseWan = fields.Address("advertise_addr_wan") is { } wan && !wan.Equals(Advertise) ? wan : null;
        fields.RefuseIf(Addresses.IsAny(Advertise) || Addresses.IsAny(AdvertiseWan ?? Advertise), "advertise_addr cannot be 0.0.0.0 or ::");

        Fields advertised = fields.Block("advertise_ports");
        StorePort = PortOf(ports, "server", 8300);
        AgentPort = PortOf(ports, "serf_lan", AgentPortDefault);
        AdvertisedStorePort = PortOf(advertised, "server", StorePort);
        AdvertisedAgentPort = PortOf(advertised, "serf_lan", AgentPort);
        fields.RefuseIf(StorePort < 0 || AgentPort < 0 || AdvertisedStorePort < 0 || AdvertisedAgentPort < 0,
            "the ports server and serf_lan cannot be closed");

        IPEndPoint lan = new(fields.Address("serf_lan") ?? Bind, Math.Max(AgentPort, 0));
        IPAddress wanBind = fields.Address("serf_wan") ?? Bind;
        int wanPort = PortOf(ports, "serf_wan", WanPortDefault);
        AgentListeners = IsServer && wanPort > 0 ? [lan, new IPEndPoint(wanBind, wanPort)] : [lan];
        int advertisedWanPort = PortOf(advertised, "serf_wan", AdvertiseWan is null ? -1 : wanPort);
        AdvertisedWanPort = IsServer && advertisedWanPort > 0 ? advertisedWanPort : null;
    }

    private void ReadTaggedAddresses(Fields fields)
    {
        TranslatesWan = fields.Switch("translate_wan_addrs");
        TaggedAddresses = (fields.Map("tagged_addresses") ?? []).Where(static tag => tag.Key is not ("lan" or "wan")).ToDictionary();
        foreach (string tag in (string[])["lan_ipv4", "lan_ipv6", "wan_ipv4", "wan_ipv6"])
        {
            if (fields.Address("advertise_addr_" + tag.Replace("lan_", "", StringComparison.Ordinal)) is { } address)
            {
                TaggedAddresses[tag] = address.ToString();
            }
        }
    }

    private void ReadJoins(Fields fields)
    {
        ReconnectTimeout = fields.OptionalDuration("reconnect_timeout") is { Ticks: > 0 } all ? all : null;
        OwnReconnectTimeout = fields.OptionalDuration("advertise_reconnect_timeout") is { Ticks: > 0 } own ? own : null;
        StartJoin = fields.Endpoints("start_join", AgentPortDefault);
        RetryJoin = [.. StartJoin, .. fields.Endpoints("retry_join", AgentPortDefault)];
        IEnumerable<string> automatic = fields.Texts("retry_join").Where(AutoJoin.IsSupported);
        AutoJoins = fields.Convert<AutoJoin[]>("retry_join", () => [.. automatic.Select(AutoJoin.Parse)], []);
        JoinWan = [.. fields.Endpoints("start_join_wan", WanPortDefault), .. fields.Endpoints("retry_join_wan", WanPortDefault)];
        RetryInterval = fields.Duration("retry_interval", TimeSpan.FromSeconds(1));
        fields.RefuseIf(RetryInterval <= TimeSpan.Zero, "retry_interval must be positive");
        fields.RefuseIf(!IsServer && JoinWan.Length > 0, "joining the WAN requires 'server = true'");

        // The message does not repeat the entry, which may hold the cloud's credentials.
        string[] lists = ["start_join", "retry_join", "start_join_wan", "retry_join_wan"];
        static bool IsUnsupported(string list, string entry) =>
            Addresses.IsCloudJoin(entry) && !(list == "retry_join" && AutoJoin.IsSupported(entry));
        bool canJoin = RetryJoin.Length > 0 || AutoJoins.Length > 0 || Expect == 1;
        foreach (string list in lists.Where(name => fields.Texts(name).Any(entry => IsUnsupported(name, entry))))
        {
            string problem = $"{list}: this cloud auto-join is not supported, only provider=k8s and EC2's provider=aws in retry_join; "
                + "give the servers' addresses, or a DNS name for them";
            bool hasOtherWay = list.EndsWith("_wan", StringComparison.Ordinal) ? JoinWan.Length > 0 : canJoin;
            fields.RefuseIf(!hasOtherWay, problem);
            _warnings.Add(problem);
        }

        IsDetached = fields.Switch("detached");
        if (IsDetached)
        {
            (Expect, StartJoin, RetryJoin, AutoJoins, JoinWan) = (1, [], [], [], []);
        }
    }

    private void ReadClientAddresses(Fields fields, Fields ports)
    {
        Fields addresses = fields.Block("addresses");
        EndPoint[] ListenersOf(string name, int port) =>
            addresses.Text(name).Length > 0 ? addresses.Listeners(name, port) : fields.Listeners("client_addr", port);

        fields.Skip("client_addr");
        HttpPort = PortOf(ports, "http", 8500);
        HttpsPort = PortOf(ports, "https", -1);
        DnsPort = PortOf(ports, "dns", 8600);
        HttpListeners = ListenersOf("http", HttpPort);
        HttpsListeners = ListenersOf("https", HttpsPort);
        EndPoint[] dns = ListenersOf("dns", DnsPort);
        DnsListeners = [.. dns.OfType<IPEndPoint>()];
        ReadPage(fields);
        fields.RefuseIf(dns.Length > DnsListeners.Length, "DNS cannot listen on a Unix socket");
        if (HttpsListeners.Length > 0 && Security.Https.CertFile is null)
        {
            _warnings.Add(UnusedSettings.Warning("ports.https", "the port stays closed without cert_file and key_file"));
            (HttpsListeners, HttpsPort) = ([], -1);
        }
    }

    private void ReadPage(Fields fields)
    {
        Fields page = fields.Block("ui_config");
        Ui = page.Switch("enabled", IsDev && !fields.Has("ui")) | fields.Switch("ui");
        string root = page.Text("content_path", fields.Text("ui_content_path", "ui")).Trim('/');
        if (root is "" or "v1" || root.Contains('/', StringComparison.Ordinal))
        {
            _warnings.Add(UnusedSettings.Warning("ui_content_path", "the path must be one name, such as /consul/; the page is at /ui"));
            root = "ui";
        }

        PageRoot = "/" + root;
        if (page.Text("dir", fields.Text("ui_dir")).Length > 0)
        {
            Ui = true;
            _warnings.Add("the folder of ui_dir or ui_config.dir is not read: the built-in page is served at /ui");
        }
    }

    private void ReadLimits(Fields fields, Fields limits)
    {
        SessionTtlMin = fields.Duration("session_ttl_min", TimeSpan.FromSeconds(10));
        ValueBytesMax = limits.Number("kv_max_value_size", ValueBytesDefault);
        TransactionBytesMax = limits.Number("txn_max_req_len", Math.Max(ValueBytesMax, ValueBytesDefault));
        fields.RefuseIf(ValueBytesMax is < 1 or > ValueBytesLimit || TransactionBytesMax is < 1 or > ValueBytesLimit,
            $"kv_max_value_size and txn_max_req_len must be between 1 and {ValueBytesLimit}");

        Fields rates = limits.Block("request_limits");
        rates.Skip("read_rate", "write_rate"); // The rates count only in a mode.
        string mode = rates.Text("mode");
        fields.RefuseIf(mode is not ("" or "disabled" or "permissive"),
            "the setting limits.request_limits.mode is not supported: calls are not limited by their rate");
        if (mode == "permissive")
        {
            _warnings.Add(UnusedSettings.Warning("limits.request_limits", "the rate of calls is not logged"));
        }
    }

    private void ReadDns(Fields fields)
    {
        Domain = fields.Text("domain", "consul").Trim('.').ToLowerInvariant();
        Recursors = fields.Endpoints("recursors", 53);
        AltDomain = fields.Text("alt_domain").Trim('.') is { Length: > 0 } other ? other.ToLowerInvariant() : null;
    }

    private void ReadMesh(Fields fields, Fields ports)
    {
        Fields connect = fields.Block("connect");
        Fields authority = connect.Block("ca_config");
        Connect = connect.Switch("enabled", IsDev);
        ClusterId = authority.OptionalText("cluster_id")?.ToLowerInvariant();
        fields.RefuseIf(ClusterId is not null && !Uuid.IsValid(ClusterId), "connect.ca_config.cluster_id must be a UUID");
        LeafTtl = authority.Convert("leaf_cert_ttl", () => Fields.ParseDuration(authority.Text("leaf_cert_ttl", "72h")), default);
        fields.RefuseIf(LeafTtl.TotalHours is < 1 or > 365 * 24, "connect.ca_config.leaf_cert_ttl must be between an hour and a year");
        if (connect.Text("ca_provider") is not ("" or "consul") and string provider)
        {
            fields.Refuse($"connect.ca_provider {provider} is not supported: there is only the built-in CA, \"consul\"; "
                + "remove it and connect.ca_config");
            authority.SkipRest();
        }

        if ((authority.Text("private_key_type", "ec"), authority.Number("private_key_bits", 256)) != ("ec", 256))
        {
            fields.Refuse("connect.ca_config.private_key_type and private_key_bits: the first root has an ec key of 256 bits; "
                + "change it with consul connect ca set-config");
        }

        SidecarPortMin = Math.Max(0, PortOf(ports, "sidecar_min_port", 21000));
        SidecarPortMax = Math.Max(0, PortOf(ports, "sidecar_max_port", 21255));
        if (SidecarPortMin == 0 || SidecarPortMax == 0)
        {
            SidecarPortMin = SidecarPortMax = 0;
        }

        fields.RefuseIf(SidecarPortMin > SidecarPortMax, "ports.sidecar_min_port must not be above sidecar_max_port");

        string? policy = fields.OptionalText("default_intention_policy");
        fields.RefuseIf(policy is not (null or "allow" or "deny"), "default_intention_policy must be allow or deny");
        AllowsUnmatched = policy is null ? null : policy == "allow";
        MergesProxyDefaults = fields.Switch("enable_central_service_config", true);
        ConfigEntries = [.. Definitions(fields.Block("config_entries"), ["bootstrap"], ReadConfigEntry)];
    }

    private ConfigEntry ReadConfigEntry(Fields fields)
    {
        ConfigEntry entry = ConfigInput.EntryOf(fields);
        foreach (string path in ConfigInput.Unsupported(fields))
        {
            fields.RefuseIf(!UnusedSettings.TunesEnvoy(path), ConfigInput.Refusal(path));
            _warnings.Add(UnusedSettings.Warning(path, "the mesh relays TCP, without Envoy"));
        }

        fields.SkipRest();
        return entry;
    }

    private Registration? ReadService(Fields fields)
    {
        if (IsServer && (fields.OptionalText("id") ?? fields.Text("name")) == MemberTable.ServerService)
        {
            _warnings.Add("the service with the ID consul and its checks are left out: each server registers that service itself");
            return null;
        }

        return Registration.OfService(fields);
    }

    private void ReadDefinitions(Fields fields)
    {
        RunsRemoteScripts = fields.Switch("enable_script_checks");
        RunsLocalScripts = fields.Switch("enable_local_script_checks") || RunsRemoteScripts;
        Registrations =
        [
            .. Definitions(fields, ["service", "services"], ReadService),
            .. Definitions(fields, ["check", "checks"], Registration.OfCheck),
        ];
        Watches = [.. Definitions(fields, ["watches"], WatchDefinition.Of)];
        fields.RefuseIf(!RunsLocalScripts && Registrations.SelectMany(static r => r.Checks).Any(static c => c.RunsProgram()),
            "Scripts are disabled on this agent; to enable, configure 'enable_script_checks' or 'enable_local_script_checks' to true");
    }
}

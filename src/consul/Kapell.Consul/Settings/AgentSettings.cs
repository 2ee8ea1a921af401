using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Kapell.Consul.Api;
using Kapell.Consul.Text;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Settings;

/// <summary>An agent's configuration. A port of -1 is closed.</summary>
internal sealed class AgentSettings
{
    private const int ValueBytesDefault = 512 << 10, ValueBytesLimit = 16 << 20, ServersMax = 7;
    private static readonly IPNetwork[] PrivateNetworks =
        [.. new[] { "10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.168.0.0/16", "192.0.2.0/24", "198.18.0.0/15" }.Select(
            IPNetwork.Parse)];

    /// <exception cref="FormatException">A setting is unknown or invalid.</exception>
    public AgentSettings(Fields fields)
    {
        IsDev = fields.Switch("dev");
        IsServer = fields.Switch("server", IsDev);
        Expect = fields.Number("bootstrap_expect", fields.Switch("bootstrap", IsDev && IsServer) ? 1 : 0);
        (DataDirectory, PidFile, Kubeconfig) = (fields.Text("data_dir"), fields.Text("pid_file"), fields.Text("kubeconfig"));
        (Node, NodeId) = (fields.Text("node_name", Environment.MachineName), fields.Text("node_id").ToLowerInvariant());
        (Datacenter, Domain) = (fields.Text("datacenter", "dc1").ToLowerInvariant(),
            fields.Text("domain", "consul").Trim('.').ToLowerInvariant());
        Meta = CatalogInput.Meta(fields.Map("node_meta"), "node_meta invalid");
        Bind = AddressOf("bind_addr", fields.Text("bind_addr", IsDev ? "127.0.0.1" : "0.0.0.0"));
        Advertise = fields.Text("advertise_addr") is { Length: > 0 } given ? AddressOf("advertise_addr", given) : IsAny(Bind)
            ? PrivateAddress() : Bind;
        Clients = [.. fields.Text("client_addr", "127.0.0.1").Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .Select(static a => AddressOf("client_addr", a))];

        Fields ports = fields.Block("ports"), advertised = fields.Block("advertise_ports");
        (HttpPort, HttpsPort, DnsPort) = (PortOf(ports, "http", 8500), PortOf(ports, "https", -1), PortOf(ports, "dns", 8600));
        (StorePort, AgentPort, WanPort) = (PortOf(ports, "server", 8300), PortOf(ports, "serf_lan", 8301), PortOf(ports, "serf_wan", 8302));
        (AdvertisedStorePort, AdvertisedAgentPort) = (PortOf(advertised, "server", StorePort), PortOf(advertised, "serf_lan", AgentPort));
        StartJoin = [.. fields.Texts("start_join").Select(static a => EndpointOf(a, 8301))];
        RetryJoin = [.. StartJoin, .. fields.Texts("retry_join").Select(static a => EndpointOf(a, 8301))];
        JoinWan = [.. fields.Texts("start_join_wan").Concat(fields.Texts("retry_join_wan")).Select(static a => EndpointOf(a, 8302))];
        RetryInterval = fields.Duration("retry_interval", TimeSpan.FromSeconds(1));
        Recursors = [.. fields.Texts("recursors").Select(static r => IPEndPoint.TryParse(EndpointOf(r, 53), out IPEndPoint? server) ? server
            : throw new FormatException($"the recursor {r} is no IP address"))];

        Security = new SecuritySettings(fields, Datacenter);
        RunsRemoteScripts = fields.Switch("enable_script_checks");
        RunsLocalScripts = fields.Switch("enable_local_script_checks") || RunsRemoteScripts;
        (LeavesOnTerminate, LeavesOnInterrupt) = (fields.Switch("leave_on_terminate", !IsServer),
            !fields.Switch("skip_leave_on_interrupt", IsServer));
        SessionTtlMin = fields.Duration("session_ttl_min", TimeSpan.FromSeconds(10));
        Fields limits = fields.Block("limits"), dns = fields.Block("dns_config");
        ValueBytesMax = limits.Number("kv_max_value_size", ValueBytesDefault);
        TransactionBytesMax = limits.Number("txn_max_req_len", Math.Max(ValueBytesMax, ValueBytesDefault));
        (DnsNeedsPassing, NodeTtl) = (dns.Switch("only_passing"), dns.Duration("node_ttl"));
        ServiceTtls = (dns.Map("service_ttl") ?? []).ToDictionary(static p => p.Key.ToLowerInvariant(),
            static p => Fields.ParseDuration(p.Value));
        LogLevel = fields.Text("log_level", "info").ToLowerInvariant() switch
        {
            "trace" or "debug" or "info" => LogLevel.Information,
            "warn" => LogLevel.Warning,
            "err" or "error" => LogLevel.Error,
            var other => throw new FormatException($"log_level {other} is none of trace, debug, info, warn and err"),
        };
        Registrations = [.. fields.Blocks("service").Concat(fields.Blocks("services")).Select(Registration.OfService),
            .. fields.Blocks("check").Concat(fields.Blocks("checks")).Select(Registration.OfCheck)];
        Fixed = fields.Except("service", "services", "check", "checks", "watches");
        Watches = [.. fields.Blocks("watches").Select(WatchDefinition.Of)];

        // These settings are accepted with the value that describes what Kapell does anyway.
        (bool IsAsked, string Lack)[] lacking =
        [
            (!fields.Switch("disable_update_check", true) | !fields.Switch("disable_anonymous_signature", true),
                "Kapell never checks for updates"),
            (!fields.Switch("disable_remote_exec", true), "consul exec is not supported"),
            (!fields.Switch("disable_host_node_id", true), "node IDs are random, or node_id"),
            (!dns.Switch("allow_stale", true) | !dns.Switch("enable_truncate", true),
                "DNS always reads stale, and always flags truncation"),
            (fields.Switch("ui") | fields.Block("ui_config").Switch("enabled"), "there is no web UI"),
            (fields.Block("connect").Switch("enabled") | ports.Number("grpc", -1) > 0, "there is no service mesh"),
        ];
        string? fault = Array.Find(lacking, static l => l.IsAsked).Lack ?? Fault();
        fields.RefuseUnread();
        if (fault is not null)
        {
            throw new FormatException(fault);
        }
    }

    /// <summary>The settings that only a restart changes, as they are written.</summary>
    public (string Name, string Text)[] Fixed { get; }

    public bool IsDev { get; }
    public bool IsServer { get; }

    /// <summary>The number of servers that found the data centre together; 0 for a server that only joins.</summary>
    public int Expect { get; }
    public string DataDirectory { get; }
    public string PidFile { get; }
    public string Kubeconfig { get; }
    public string Node { get; }
    public string NodeId { get; }
    public string Datacenter { get; }
    public string Domain { get; }
    public Dictionary<string, string>? Meta { get; }
    public IPAddress Bind { get; }
    public IPAddress Advertise { get; }
    public IPAddress[] Clients { get; }
    public int HttpPort { get; }
    public int HttpsPort { get; }
    public int DnsPort { get; }
    public int StorePort { get; }
    public int AgentPort { get; }
    public int WanPort { get; }
    public int AdvertisedStorePort { get; }
    public int AdvertisedAgentPort { get; }
    public string[] StartJoin { get; }
    public string[] RetryJoin { get; }
    public string[] JoinWan { get; }
    public TimeSpan RetryInterval { get; }
    public IPEndPoint[] Recursors { get; }
    public SecuritySettings Security { get; }
    public bool RunsLocalScripts { get; }
    public bool RunsRemoteScripts { get; }
    public bool LeavesOnTerminate { get; }
    public bool LeavesOnInterrupt { get; }
    public TimeSpan SessionTtlMin { get; }
    public int ValueBytesMax { get; }
    public int TransactionBytesMax { get; }

    /// <summary>True leaves instances with a warning out of DNS.</summary>
    public bool DnsNeedsPassing { get; }
    public TimeSpan NodeTtl { get; }

    /// <summary>The TTL of DNS records by service name. A name may end with an asterisk.</summary>
    public Dictionary<string, TimeSpan> ServiceTtls { get; }
    public LogLevel LogLevel { get; }
    public Registration[] Registrations { get; }
    public WatchDefinition[] Watches { get; }

    /// <summary>Returns HOST:PORT for a host or address with or without a port.</summary>
    public static string EndpointOf(string text, int port)
    {
        text = IPAddress.TryParse(text, out IPAddress? address) && address.AddressFamily == AddressFamily.InterNetworkV6 && text[0] != '['
            ? $"[{text}]" : text;
        bool hasPort = text.LastIndexOf(':') > text.LastIndexOf(']');
        return Uri.TryCreate("tcp://" + text, UriKind.Absolute, out Uri? uri)
            && uri is { PathAndQuery: "/", UserInfo: "", Host.Length: > 0 }
            ? $"{uri.Host}:{(hasPort ? uri.Port : port)}"
            : throw new FormatException($"\"{text}\" is no HOST or HOST:PORT; cloud auto-join is not supported");
    }

    private static bool IsAny(IPAddress address) => address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any);

    private static IPAddress AddressOf(string setting, string text) =>
        text.Replace(" ", "", StringComparison.Ordinal) == "{{GetPrivateIP}}" ? PrivateAddress()
        : IPAddress.TryParse(text, out IPAddress? address) ? address
        : throw new FormatException($"{setting} must be an IP address, not \"{text}\"");

    private static int PortOf(Fields ports, string name, int otherwise) =>
        ports.Number(name, otherwise) is var port && port <= ushort.MaxValue
        ? (port > 0 ? port : -1) : throw new FormatException($"{port} is no port for {name}");

    private static IPAddress PrivateAddress()
    {
        IPAddress[] found = [.. NetworkInterface.GetAllNetworkInterfaces().Where(static i => i.OperationalStatus != OperationalStatus.Down)
            .SelectMany(static i => i.GetIPProperties().UnicastAddresses).Select(static a => a.Address)
            .Where(static a => PrivateNetworks.Any(n => n.Contains(a)))];
        return found is [var only] ? only
            : throw new FormatException(
                $"{(found.Length == 0 ? "No private IPv4 address" : "Multiple private IPv4 addresses")} found. Please configure one "
                + "with 'bind' and/or 'advertise'.");
    }

    private string? Fault() => DataDirectory.Length == 0 && !IsDev ? "data_dir cannot be empty"
        : Node.Length == 0 || Node.Any(char.IsControl) ? "node_name cannot be empty, or hold control characters"
        : NodeId.Length > 0 && !Uuid.IsValid(NodeId) ? "node_id must be a UUID"
        : Datacenter.Length == 0 || !Datacenter.All(static c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_')
        ? $"datacenter cannot be \"{Datacenter}\". Please use only [a-z0-9-_]."
        : Expect is < 0 or > ServersMax ? $"bootstrap_expect must be between 0 and {ServersMax}"
        : !IsServer && (Expect > 0 || JoinWan.Length > 0 || Kubeconfig.Length > 0)
        ? "bootstrap, joining the WAN and kubeconfig require 'server = true'"
        : IsAny(Advertise) ? "advertise_addr cannot be 0.0.0.0 or ::"
        : Math.Min(Math.Min(StorePort, AgentPort), Math.Min(AdvertisedStorePort, AdvertisedAgentPort)) < 0
        ? "the ports server and serf_lan cannot be closed"
        : RetryInterval <= TimeSpan.Zero ? "retry_interval must be positive"
        : Math.Min(ValueBytesMax, TransactionBytesMax) < 1 || Math.Max(ValueBytesMax, TransactionBytesMax) > ValueBytesLimit
        ? $"kv_max_value_size and txn_max_req_len must be between 1 and {ValueBytesLimit}"
        : HttpsPort > 0 && Security.CertFile.Length == 0 ? "the port https needs cert_file and key_file"
        : !RunsLocalScripts && Registrations.SelectMany(static r => r.Checks).Any(static c => c.Type == "script")
        ? "Scripts are disabled on this agent; to enable, configure 'enable_script_checks' or 'enable_local_script_checks' to true" : null;
}

using System.Text.Json;
using Kapell.Consul.Text;

namespace Kapell.Consul.Settings;

/// <summary>Consul's settings that Kapell does not read. One that only tunes gets a warning; one that guards is refused.</summary>
internal static class UnusedSettings
{
    // A name that ends with an asterisk is a prefix.
    private static readonly (string Names, string Reason)[] Tuning =
    [
        ("performance raft_* protocol", "the store has its own timing and files"),
        ("gossip_lan gossip_wan disable_coordinates", "there is no gossip"),
        ("reconnect_timeout_wan server_rejoin_age_max", "a failed server may return until it is removed"),
        ("retry_max retry_max_wan retry_interval_wan", "an agent tries to join at retry_interval, without a limit"),
        ("telemetry.* statsd_addr statsite_* dogstatsd_*", "metrics are served at /v1/agent/metrics, and are not pushed"),
        ("enable_syslog syslog_facility", "the log goes to the console and to log_file"),
        ("log_rotate_duration", "log_file is rotated by its size"),
        ("enable_debug", "there are no routes for Go's profiler"),
        ("ui_config.metrics_* ui_config.dashboard_url_templates", "the built-in page shows no metrics"),
        ("ports.grpc* ports.expose_* ports.proxy_* addresses.grpc* tls.grpc xds enable_xds_load_balancing",
            "xDS is not served, so Envoy sidecars will not work; use consul connect proxy"),
        ("peering connect.enable_mesh_gateway_wan_federation primary_gateways*", "data centres are joined with retry_join_wan"),
        ("connect.ca_config.rotation_period connect.ca_config.intermediate_cert_ttl connect.ca_config.root_cert_ttl "
            + "connect.ca_config.csr_max_*", "the built-in CA has its own periods and limits"),
        ("dns_config.recursor_strategy", "recursors are asked in their order, and one that fails goes last"),
        ("dns_config.disable_compression", "the same records are sent with compressed names"),
        ("cache http_config.use_cache dns_config.use_cache dns_config.cache_max_age use_streaming_backend rpc",
            "the servers answer each read"),
        ("limits.https_handshake_timeout limits.rpc_handshake_timeout limits.rpc_client_timeout limits.rpc_max_* "
            + "disable_http_unprintable_char_filter", "the ports have their own limits"),
        ("acl.enable_token_replication enable_acl_replication acl.tokens.replication acl_replication_token",
            "each data centre has its own tokens"),
        ("acl.disabled_ttl acl_enforce_version_8", "ACLs cover all routes"),
        ("autopilot.redundancy_zone_tag autopilot.upgrade_version_tag autopilot.disable_upgrade_migration license_path reporting "
            + "acl.tokens.managed_service_provider locality dns_config.prefer_namespace", "it belongs to Consul Enterprise"),
        ("tls_prefer_server_cipher_suites auto_encrypt.dns_san auto_encrypt.ip_san", "TLS does not need it"),
        ("audit", "no audit log is written, as in Consul's community edition"),
        ("auto_config.authorization", "no client is admitted by a JWT"),
        ("reap", "run the agent below an init process, such as that of docker run --init"),
        ("experiments cloud connect.enable_serverless_plugin", "Kapell has no such feature"),
    ];

    // These switches describe what Kapell does anyway while they are true.
    private static readonly (string Names, string Reason)[] AlwaysOn =
    [
        ("disable_update_check disable_anonymous_signature", "Kapell never checks for updates"),
        ("disable_remote_exec", "consul exec is not supported"),
        ("disable_host_node_id", "node IDs are random, or node_id"),
        ("rejoin_after_leave", "an agent always joins the servers that it knew"),
        ("telemetry.disable_hostname telemetry.disable_compat_1.9", "the names of metrics are fixed"),
    ];

    private static readonly (string Names, string Reason)[] Guards =
    [
        ("auto_config.enabled", "give the agent its token, key and certificate in its configuration"),
        ("segment segments partition non_voting_server read_replica", "it belongs to Consul Enterprise"),
        ("serf_lan_allowed_cidrs serf_wan_allowed_cidrs", "admit agents with encrypt, verify_incoming or a firewall"),
        ("limits.rpc_rate", "calls are not limited by their rate"),
        ("unix_sockets.user unix_sockets.group", "a socket belongs to the agent's user; set unix_sockets.mode"),
        ("connect.ca_config.*", "give the CA its key with consul connect ca set-config"),
        ("recursor", "Consul has replaced it by the list recursors"),
    ];

    /// <summary>Judges the settings that no reader has taken.</summary>
    public static void Review(Fields fields, List<string> warnings)
    {
        foreach ((string path, _, JsonElement value) in fields.Unread())
        {
            bool isOff = Fields.IsEmpty(value) || value.ToString() is "-1" or "disabled";
            if (ReasonOf(AlwaysOn, path) is { } fact)
            {
                warnings.AddRange(isOff ? [Warning(path, fact)] : []);
            }
            else if (ReasonOf(Tuning, path) is { } reason)
            {
                warnings.AddRange(isOff ? [] : [Warning(path, reason)]);
            }
            else if (ReasonOf(Guards, path) is { } advice)
            {
                fields.RefuseIf(!isOff, $"the setting {path} is not supported: {advice}");
            }
            else
            {
                fields.Refuse(Fields.Unknown(path));
            }
        }
    }

    public static string Warning(string path, string reason) => $"the setting {path} has no effect: {reason}";

    public static bool IsTuning(string path) => (ReasonOf(Tuning, path) ?? ReasonOf(AlwaysOn, path)) is not null;

    /// <summary>True for a field of a configuration entry that only tunes Envoy. Other fields may decide who reaches what.</summary>
    public static bool TunesEnvoy(string path) => Fields.KeyOf(path).Split('.') is ["configentries", "bootstrap", string field, ..]
        && field is "config" or "meshgateway" or "expose" or "accesslogs" or "mode" or "transparentproxy" or "upstreamconfig"
            or "localrequesttimeoutms" or "balanceinboundconnections";

    /// <summary>True if a list of names covers a setting, or a block around it.</summary>
    public static bool Covers(string names, string path) => names.Split(' ')
        .Any(name => $"{path}.".StartsWith(name.EndsWith('*') ? name[..^1] : name + ".", StringComparison.OrdinalIgnoreCase));

    private static string? ReasonOf((string Names, string Reason)[] table, string path) =>
        Array.Find(table, row => Covers(row.Names, path)).Reason;
}

using Kapell.Base;
using Kapell.Etcd.Proxy.Forwarding;
using Kapell.Etcd.Server.Flags;
using Xunit;

namespace Kapell.Etcd.Tests.Flags;

/// <summary>The configuration file is parsed as by etcd 3.6: YAML is converted to JSON, and values are type-checked.</summary>
public sealed class ConfigFileTests
{
    [Theory]
    [InlineData("name:")]
    [InlineData("name: null")]
    [InlineData("name: ~")]
    [InlineData("log-outputs: [null]")]
    [InlineData("listen-client-urls: \"\"")]
    [InlineData("pre-vote:")]
    [InlineData("client-transport-security:")]
    [InlineData("discovery-config: ~")]
    [InlineData("initial-cluster-state: \"\"")]
    [InlineData("")]
    public void A_null_or_empty_value_keeps_the_default(string yaml)
    {
        EtcdOptions options = Options(yaml);
        Assert.Equal(("default", true), (options.Name, options.PreVote));
        Assert.Equal(["http://localhost:2379"], options.ListenClientUrls);
    }

    [Theory]
    [InlineData("yes", true)]
    [InlineData("On", true)]
    [InlineData("y", true)]
    [InlineData("TRUE", true)]
    [InlineData("no", false)]
    [InlineData("off", false)]
    [InlineData("N", false)]
    [InlineData("!!bool off", false)]
    public void Booleans_follow_YAML_1_1(string text, bool value) => Assert.Equal(value, Options($"pre-vote: {text}").PreVote);

    [Theory]
    [InlineData("1e9", 1_000_000_000)]
    [InlineData("0x10000000", 0x10000000)]
    [InlineData("8_589_934_592", 8_589_934_592)]
    [InlineData("010000", 4096)]
    [InlineData("0o10000", 4096)]
    [InlineData("+9000", 9000)]
    [InlineData("9000.0", 9000)]
    [InlineData("1.5e9", 1_500_000_000)]
    [InlineData("!!int \"9000\"", 9000)]
    public void Numbers_follow_YAML_1_1(string text, long value) =>
        Assert.Equal(value, Options($"quota-backend-bytes: {text}").Limits.QuotaBytes);

    [Theory]
    [InlineData("snapshot-count: \"1000\"", "line 1: snapshot-count: must be a number, not a string")]
    [InlineData("snapshot-count: -1", "invalid value \"-1\" for the setting \"snapshot-count\": parse error")]
    [InlineData("max-request-bytes: -1", "invalid value \"-1\" for the setting \"max-request-bytes\": parse error")]
    [InlineData("heartbeat-interval: 9000.5", "invalid value \"9000.5\" for the setting \"heartbeat-interval\": parse error")]
    [InlineData("heartbeat-interval: 1e30", "for the setting \"heartbeat-interval\": parse error")]
    [InlineData("heartbeat-interval: 1:30:30", "line 1: heartbeat-interval: must be a number")]
    [InlineData("pre-vote: 1", "line 1: pre-vote: must be true or false, not a number")]
    [InlineData("pre-vote: \"yes\"", "line 1: pre-vote: must be true or false, not a string")]
    [InlineData("initial-cluster-token: 5", "line 1: initial-cluster-token: must be a string, not a number")]
    [InlineData("name: yes", "line 1: name: must be a string, not a boolean")]
    [InlineData("log-outputs: stderr", "line 1: log-outputs: must be a list, not a string")]
    [InlineData("log-outputs: [5]", "line 1: log-outputs[0]: must be a string, not a number")]
    [InlineData("listen-metrics-urls: [\"http://127.0.0.1:1\"]", "line 1: listen-metrics-urls: must be a string, not a list")]
    [InlineData("auto-compaction-retention: 5", "line 1: auto-compaction-retention: must be a string, not a number")]
    [InlineData("corrupt-check-time: 5s",
        "line 1: corrupt-check-time: must be an integer, not a string")]
    [InlineData("peer-transport-security: 5",
        "line 1: peer-transport-security: must be an object, not a number")]
    [InlineData("client-transport-security: {cert-file: 5}",
        "line 1: client-transport-security.cert-file: must be a string, not a number")]
    [InlineData("client-transport-security: {name: x}",
        "client-transport-security.name: unknown field")]
    [InlineData("discovery-config: {client: {endpoints: a}}", "line 1: discovery-config.client.endpoints: must be a list")]
    [InlineData("discovery-config: {token: a}", "both --discovery-endpoints and --discovery-token must be set")]
    [InlineData("discovery-srv: a\ninitial-cluster: default=http://localhost:2380", "multiple discovery or bootstrap flags are set")]
    [InlineData("name: a\nclient-transport-security:\n\tauto-tls: false", "line 3: found a tab")]
    [InlineData("name: a\nname: b", "line 2: key \"name\" already set")]
    [InlineData("[a]", "must be an object, not a list")]
    [InlineData("experimental-initial-corrupt-check: true\nfeature-gates: InitialCorruptCheck=true",
        "cannot specify both flags: --experimental-initial-corrupt-check")]
    [InlineData("experimental-corrupt-check-time: 1\ncorrupt-check-time: 1", "please use --corrupt-check-time only")]
    [InlineData("corrupt-check-time: -5000000000", "--corrupt-check-time must not be negative (set to -5s)")]
    public void A_mistyped_or_conflicting_setting_is_refused_by_name(string yaml, string says) =>
        Assert.Contains(says, Assert.Throws<FlagException>(() => Options(yaml)).Message, StringComparison.Ordinal);

    [Fact]
    public void A_byte_order_mark_anchors_and_merge_keys_are_read() => Assert.True(Options(
        "\uFEFF# mine\r\nsocket-options: {<<: &on {reuse-port: true}}\r\n").ReusesPorts);

    [Fact]
    public void The_discovery_config_section_is_read()
    {
        EtcdOptions options = Options("""
            discovery-config:
              token: t1
              client:
                endpoints: [http://a:1, "http://b:2"]
                request-timeout: 7000000000
                secure:
                  cert: c.pem
                  key: k.pem
                  cacert: ca.pem
                  insecure-transport: no
                  insecure-skip-tls-verify: yes
                auth:
                  username: root
                  password: secret
            """);
        DiscoverySettings settings = Assert.IsType<DiscoverySettings>(options.Discovery);
        Assert.Equal(["http://a:1", "http://b:2"], settings.Endpoints);
        Assert.Equal(("t1", false, "root", "secret", TimeSpan.FromSeconds(7)),
            (settings.Token, settings.Plain, settings.User, settings.Password, settings.RequestTimeout));
        Assert.Equal(new UpstreamTls("c.pem", "k.pem", "ca.pem", true), settings.Tls);
        Assert.Empty(options.InitialCluster);
    }

    [Fact]
    public void Sections_and_lists_are_read()
    {
        EtcdOptions options = Options("""
            socket-options: {reuse-port: true}
            peer-transport-security: {skip-client-san-verification: true, allowed-cn: [a, b]}
            client-transport-security: {allowed-cn: [c], skip-client-san-verification: true}
            initial-cluster-state: ""
            experimental-snapshot-catch-up-entries: 7
            self-signed-cert-validity: 0
            tls-min-version: ""
            metrics: ""
            log-format: ""
            log-level: WARN
            backup-interval: 2h
            quota-backend-bytes: -1
            """);
        Assert.True(options.ReusesPorts);
        Assert.False(options.PeerTls.ChecksCallerAddress);
        Assert.Equal(["a", "b"], options.PeerTls.AllowedCommonNames);
        Assert.Equal(["c"], options.Tls?.AllowedCommonNames);
        Assert.Equal((7, 1, 0L), (options.Retention.Entries, options.SelfSignedYears, options.Limits.QuotaBytes));
    }

    private static EtcdOptions Options(string yaml)
    {
        string path = Path.GetTempFileName();
        try
        {
            File.WriteAllText(path, yaml + "\n");
            EtcdFlags flags = new();
            flags.Parse(["--config-file", path], static _ => null);
            flags.Logs();
            return flags.ToOptions();
        }
        finally
        {
            File.Delete(path);
        }
    }
}

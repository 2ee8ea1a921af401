using Kapell.Base;
using Kapell.Network.Proxy;
using Xunit;

namespace Kapell.Kube.Tests.Flags;

/// <summary>Tests kube-proxy's flags and configuration file. A temporary folder stands in for the kernel's settings.</summary>
public sealed class ProxyFlagTests : IDisposable
{
    private const string Head = "apiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\n";
    private readonly string _root = Directory.CreateTempSubdirectory("kapell-proxy-").FullName;

    public void Dispose() => Directory.Delete(_root, recursive: true);

    [Theory]
    [InlineData("conntrack: {maxPerCore: null, min: null, tcpBeLiberal: false, udpTimeout: 0s}", "")]
    [InlineData("conntrack: {maxPerCore: 0, min: 500000}", "")]
    [InlineData("conntrack: {min: 1000}", "max=131072")]
    [InlineData("conntrack: {maxPerCore: 10}", "max=131072")]
    [InlineData("conntrack: {maxPerCore: 10, min: 0, tcpBeLiberal: true}", "max=40 tcp_be_liberal=1")]
    [InlineData("conntrack: {tcpEstablishedTimeout: 24h, tcpCloseWaitTimeout: 1h, udpTimeout: 1m, udpStreamTimeout: 2m}",
        "tcp_timeout_established=86400 tcp_timeout_close_wait=3600 udp_timeout=60 udp_timeout_stream=120")]
    public void Only_the_sysctls_that_the_file_asks_for_are_set(string fields, string expected) => Assert.Equal(expected,
        string.Join(' ', Read(fields).Conntrack.Sysctls(cores: 4).Select(static s => $"{s.Key["nf_conntrack_".Length..]}={s.Value}")));

    [Theory]
    [InlineData("100", "1000")]
    [InlineData("5000", "5000")]
    public void The_hash_table_grows_with_the_limit(string before, string after)
    {
        string max = Write("proc/sys/net/netfilter/nf_conntrack_max", "7\n");
        string buckets = Write("sys/module/nf_conntrack/parameters/hashsize", before);
        new KernelSettings(_root).SetConntrack(new Dictionary<string, long> { [ConntrackFlags.Max] = 4000 });
        Assert.Equal(("4000", after), (File.ReadAllText(max), File.ReadAllText(buckets)));
    }

    [Fact]
    public void A_sysctl_that_cannot_be_set_is_named() => Assert.StartsWith("net.netfilter.nf_conntrack_max cannot be set to 9: ",
        Assert.Throws<RulesetException>(
            () => new KernelSettings(_root).SetConntrack(new Dictionary<string, long> { [ConntrackFlags.Max] = 9 })).Message,
        StringComparison.Ordinal);

    [Fact]
    public void The_settings_of_the_mode_iptables_reach_the_rules()
    {
        ProxyOptions options = Read("iptables: {masqueradeAll: true, masqueradeBit: 0, localhostNodePorts: false}\n"
            + "nftables: {masqueradeAll: false, masqueradeBit: 14}").Options();
        Assert.True(options.MasqueradeAll);
        string script = new NftScript(options).Everything(new RuleTable());
        Assert.Contains("meta mark and 0x1 != 0 meta mark set meta mark and 0xfffffffe masquerade", script, StringComparison.Ordinal);
        Assert.Contains("fib daddr type local ip daddr != 127.0.0.0/8 ", script, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("[localhost, 192.0.2.0/24]", "127.0.0.0/8 ::1/128 192.0.2.0/24")]
    [InlineData("[all, 192.0.2.0/24]", "")]
    public void Keywords_for_node_port_addresses_become_ranges(string list, string ranges) =>
        Assert.Equal(ranges, string.Join(' ', Read("nodePortAddresses: " + list).Options().NodePortAddresses));

    [Fact]
    public void Written_settings_are_read_back_as_they_were()
    {
        ProxyFlags first = Read("nodePortAddresses: [192.0.2.0/24]\nconntrack: {min: 7}\nlogging: {verbosity: 4}\nipvs: {strictARP: true}");
        Assert.Equal(["--ipvs-strict-arp has no effect: it belongs to the mode ipvs, and the mode is nftables"], first.Set.Notices);
        string written = ProxySettingsFile.Format.Describe(first.Set).ToJsonString();
        ProxyFlags second = new();
        second.Parse(["--config", Write("written", written)]);
        Assert.Equal(written, ProxySettingsFile.Format.Describe(second.Set).ToJsonString());
        Assert.Equal((null, 131_072), (second.OomScore, second.Conntrack.Sysctls(cores: 4)[ConntrackFlags.Max]));
    }

    [Fact]
    public void A_refused_field_is_named_with_its_reason() => Assert.EndsWith(
        "detectLocalMode: --detect-local-mode=NodeCIDR is refused: traffic of pods is recognized only by its source; give --cluster-cidr",
        Assert.Throws<FlagException>(() => Read("detectLocalMode: NodeCIDR")).Message, StringComparison.Ordinal);

    private ProxyFlags Read(string fields)
    {
        ProxyFlags flags = new();
        flags.Parse(["--kubeconfig=k", "--config", Write("config", Head + fields)]);
        return flags;
    }

    private string Write(string name, string content)
    {
        string path = Path.Combine(_root, name);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        File.WriteAllText(path, content);
        return path;
    }
}

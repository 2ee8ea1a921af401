using Kapell.Kubelet;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Runtime;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public sealed class DnsSettingsTests
{
    private const string Inherit = """{"dnsPolicy":"Default"}""";
    private static readonly KubeletOptions Options =
        new() { NodeName = "n1", RuntimeEndpoint = "", RootDir = "", PodLogsDir = "", ClusterDns = ["10.0.0.10"] };
    private readonly List<string> _warnings = [];

    [Theory]
    [InlineData("{}", "search a.test. cluster.local. .", "default.svc.cluster.local svc.cluster.local cluster.local a.test")]
    [InlineData("""{"dnsPolicy":"Default","dnsConfig":{"searches":["b.test."]}}""", "search a.test.\r\n", "a.test b.test.")]
    public void Only_the_hosts_search_domains_lose_their_final_dot(string spec, string host, string searches) =>
        Assert.Equal(searches, string.Join(' ', For(spec, host).Searches));

    [Theory]
    [InlineData(Inherit, "ndots:2 edns0 timeout:3")]
    [InlineData("""{"dnsConfig":{"options":[{"name":"rotate","value":""},{"name":"ndots","value":"1"}]}}""", "rotate ndots:1")]
    public void Options_are_merged_by_name(string spec, string options) =>
        Assert.Equal(options, string.Join(' ', For(spec, "options ndots:2 timeout:1\noptions edns0 timeout:3").Options));

    [Theory]
    [InlineData(5, 32)]
    [InlineData(200, 10)]
    [InlineData(254, 0)]
    public void Lists_are_cut_to_the_resolvers_limits_with_a_warning(int domainLength, int kept)
    {
        IEnumerable<string> domains = Enumerable.Range(1, 40).Select(i => $"{i}".PadLeft(domainLength, 'a'));
        string servers = "nameserver ::1\nnameserver ::2\nnameserver ::3\nnameserver ::4";
        DNSConfig config = For(Inherit, $"{servers}\nsearch {string.Join(' ', domains)}");
        Assert.Equal((3, kept, 2), (config.Servers.Count, config.Searches.Count, _warnings.Count));
    }

    [Fact]
    public void An_empty_cluster_domain_or_resolver_file_adds_nothing()
    {
        Assert.Equal("a.test", Assert.Single(For("{}", "search a.test", Options with { ClusterDomain = "" }).Searches));
        Assert.Equal("127.0.0.1", Assert.Single(For(Inherit, "", Options with { ResolvConf = "" }).Servers));
    }

    private DNSConfig For(string spec, string host, KubeletOptions? options = null) =>
        DnsSettings.For(PodFixtures.Pod(spec), options ?? Options, host, _warnings.Add);
}

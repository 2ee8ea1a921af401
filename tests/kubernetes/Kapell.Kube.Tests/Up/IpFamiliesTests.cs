using System.Net;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Lab;
using Kapell.Cli.Up;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Node.Runtime;
using Xunit;

namespace Kapell.Kube.Tests.Up;

/// <summary>Tests how the flags of a dual-stack or IPv6-only cluster become ranges, addresses and the components' flags.</summary>
public sealed class IpFamiliesTests : IDisposable
{
    private const string Dual = "10.244.0.0/16,fd00:10:244::/56", Six = "fd00:10:244::/56";
    private readonly ClusterLayout _layout = new(Directory.CreateTempSubdirectory("kapell-families-").FullName);

    public void Dispose() => Directory.Delete(_layout.DataDir, recursive: true);

    [Theory]
    [InlineData("--cluster-cidr=10.1.0.0/16,10.2.0.0/16", "one of each IP family")]
    [InlineData("--cluster-cidr=10.1.0.0/16,", "one of each IP family")]
    [InlineData("--cluster-cidr=fd00::/40", "from /48 to /64")]
    [InlineData("--service-cidr=fd00::/64", "from /108 to /124")]
    [InlineData("--node-ip=fd00::1,fd00::2", "one of each IP family")]
    [InlineData("--node-ip=fe80::1", "global or unique local")]
    public void A_wrong_value_is_refused(string flag, string why) =>
        Assert.Contains(why, Assert.Throws<FlagException>(() => Read(flag)).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData("--service-cidr=fd00::/112", "the pods have IPv4")]
    [InlineData($"--cluster-cidr={Dual} --service-cidr=fd00::/112,10.96.0.0/12", "in the same order")]
    [InlineData("--node-ip=fd00::1", "the cluster has only IPv4")]
    [InlineData($"--cluster-cidr={Six} --node-ip=192.0.2.1", "the cluster has only IPv6")]
    [InlineData($"--cluster-cidr={Six} --simulated-nodes=2", "only IPv4 addresses")]
    public void Flags_that_disagree_are_refused(string flags, string why) =>
        Assert.Contains(why, Assert.Throws<UpException>(() => IpFamilies.Check(Read(flags))).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData("10.244.0.0/16", Six)]
    [InlineData("10.244.0.0/16", Dual)]
    [InlineData(Dual, "fd00:10:244::/56,10.244.0.0/16")]
    [InlineData(Six, "10.244.0.0/16")]
    public void The_families_are_fixed_once_the_store_exists(string kept, string wanted)
    {
        Directory.CreateDirectory(_layout.Conf);
        File.WriteAllText(_layout.PodNetworkFile, kept + "\n");
        Assert.Equal(wanted, IpFamilies.Check(Read("--cluster-cidr=" + wanted)));
        Directory.CreateDirectory(_layout.Etcd);
        Assert.Contains("cannot change", Assert.Throws<UpException>(() => IpFamilies.Check(Read("--cluster-cidr=" + wanted))).Message,
            StringComparison.Ordinal);
        Assert.Equal(kept, IpFamilies.Check(Read("--offline")));
    }

    [Fact]
    public void Addresses_are_written_as_the_API_writes_them()
    {
        ClusterOptions options = Read("--cluster-cidr=FD00:0010:244:0::/56 --node-ip=192.0.2.1,2001:DB8:0::01");
        Assert.Equal((Six, "192.0.2.1,2001:db8::1"), (options.ClusterCidr, options.NodeIp));
    }

    [Fact]
    public void Services_get_a_free_range_in_each_family_of_the_pods()
    {
        Assert.Equal(("10.96.0.0/12,fd00:10:97::/112", ""),
            ServiceRange.Choose(_layout, "", [(IPNetwork.Parse("fd00:10:96::/64"), "e")], Dual));
        Assert.Contains("overlaps fd00:10:97::/64",
            ServiceRange.Choose(_layout, "", [(IPNetwork.Parse("fd00:10:97::/64"), "e")], Dual).Fault, StringComparison.Ordinal);
    }

    [Fact]
    public void A_node_has_an_address_of_each_family_in_the_clusters_order()
    {
        Assert.Equal("192.0.2.1,fd00::1", NodeAddresses.Choose(Dual, "fd00::1,192.0.2.1", static _ => null));
        Assert.Equal("192.0.2.1,fd00::9", NodeAddresses.Choose(Dual, "192.0.2.1", static _ => "fd00::9"));
        Assert.Contains("no IPv6 address",
            Assert.Throws<UpException>(() => NodeAddresses.Choose(Dual, "192.0.2.1", static _ => null)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Temporary_and_deprecated_addresses_are_not_for_nodes() => Assert.Equal(["2001:db8::2", "2001:db8::3"], HostFacts.Passing(
    [
        "20010db8000000000000000000000001 02 40 00 00     eth0", "20010db8000000000000000000000002 02 40 00 01     eth0",
        "20010db8000000000000000000000003 02 40 00 20     eth0", "20010db8000000000000000000000004 02 40 00 82     eth0",
    ]).Select(static a => $"{a}"));

    [Fact]
    public void A_node_has_a_range_of_each_family()
    {
        const string Ranges = "10.244.0.0/24,fd00:10:244::/64";
        Assert.Equal(Ranges, Cidr.FirstNodeRange(Dual));
        Assert.Equal(Ranges,
            NodeRange.RangeOf(JsonNode.Parse("""{"spec":{"podCIDRs":["10.244.0.0/24","fd00:10:244::/64"]}}""")!.AsObject()));
        Assert.NotEqual(Cidr.Number(Six), Cidr.Number("fd00:10:245::/56"));
    }

    [Fact]
    public void The_components_listen_on_both_families_and_advertise_the_primary_one()
    {
        ComponentPlan plan = new(Read("--service-cidr=fd00:10:96::/112,10.96.0.0/12"), _layout, "fd00::1,192.0.2.1",
            Six + ",10.244.0.0/16", "fd00:10:244::/64,10.244.0.0/24")
        { BalancerPort = 6444 };
        Assert.Subset(
            new HashSet<string>([.. plan.Etcd(), .. plan.ApiServer(), .. plan.Proxy(), .. plan.Dns("dns"), .. plan.LoadBalancer()]),
            new HashSet<string>
            {
                "--listen-peer-urls=https://[::]:2380", "--advertise-client-urls=https://[fd00::1]:2379", "--bind-address=::",
                "--advertise-address=fd00::1", "--node-apiserver-address=[fd00:10:244::1]:6444", "--status-address=[fd00:10:244::1]:9153",
                "--node-ip=fd00::1,192.0.2.1",
            });
    }

    [Fact]
    public void Forwarding_keeps_router_advertisements_on_where_they_were_on_except_for_containers()
    {
        (string Device, string Before, string After)[] devices =
            [("eth0", "1", "2"), ("wlan0", "0", "0"), ("docker0", "1", "1"), ("default", "1", "1"), ("all", "1", "1"), ("kap1", "1", "0")];
        string PathOf(string device, string name) => Path.Combine(_layout.DataDir, "ipv6/conf", device, name);
        foreach ((string device, string before, _) in devices)
        {
            Directory.CreateDirectory(PathOf(device, ""));
            File.WriteAllText(PathOf(device, "accept_ra"), before + "\n");
            File.WriteAllText(PathOf(device, "forwarding"), "0\n");
        }

        new Ipv6Forwarding(_layout.DataDir).Enable("kap1");
        Assert.Equal(devices.Select(static d => d.After), devices.Select(d => File.ReadAllText(PathOf(d.Device, "accept_ra")).Trim()));
        Assert.Equal("1", File.ReadAllText(PathOf("all", "forwarding")));
    }

    [Theory]
    [InlineData("iptables")]
    [InlineData("ip6tables", "iptables")]
    public void Bridged_packets_of_each_family_that_the_kernel_has_are_filtered(params string[] families)
    {
        string sysctls = Directory.CreateDirectory(Path.Combine(_layout.DataDir, "bridge")).FullName;
        Array.ForEach(families, family => File.WriteAllText(Path.Combine(sysctls, "bridge-nf-call-" + family), "0"));
        PodBridge.EnableFilters(sysctls);
        Assert.Equal(families.Select(static _ => "1"), Directory.GetFiles(sysctls).Select(File.ReadAllText));
    }

    [Fact]
    public void The_ingress_is_told_the_configured_ports()
    {
        ClusterOptions options = Read("--etcd-port=3379 --etcd-peer-port=3380 --kubelet-port=11250 --mirror-port=5000 --consul");
        Assert.Contains("--reserved-ports=3379,3380,6443,11250,5000,7000,8300,8301,8302,8500,8600",
            new ComponentPlan(options, _layout, "192.0.2.1", "", "").With(balancerPort: 7000).Ingress());
    }

    [Theory]
    [InlineData("node2=1400", "the machines are server, node1")]
    [InlineData("node1=1300", "from 1350 to 1500")]
    public void An_MTU_that_a_lab_cannot_have_is_refused(string mtu, string why) => Assert.Contains(why,
        Assert.Throws<FlagException>(() => LabUpOptions.Mtus([mtu], ["server", "node1"], hasIpv6: true)).Message, StringComparison.Ordinal);

    private ClusterOptions Read(string arguments)
    {
        UpFlags flags = new();
        flags.All.Set.Parse([.. arguments.Split(' '), "--node-name=a", "--data-dir", _layout.DataDir]);
        return flags.Read();
    }
}

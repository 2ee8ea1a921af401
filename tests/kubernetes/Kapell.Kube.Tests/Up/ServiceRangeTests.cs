using System.Net;
using Kapell.Cli.Up;
using Kapell.Cluster.DataFolder;
using Xunit;

namespace Kapell.Kube.Tests.Up;

public sealed class ServiceRangeTests : IDisposable
{
    private readonly ClusterLayout _layout = new(Directory.CreateTempSubdirectory("kapell-range-").FullName);

    public void Dispose() => Directory.Delete(_layout.DataDir, recursive: true);

    [Theory]
    [InlineData("192.0.2.0/24", "10.96.0.0/12")]
    [InlineData("10.104.0.0/24", "10.112.0.0/12")]
    [InlineData("10.104.0.2/32", "10.112.0.0/12")]
    [InlineData("10.0.0.0/8", "172.20.0.0/16")] // a corporate network behind a VPN
    public void A_new_cluster_takes_a_range_that_the_machine_does_not_use(string network, string chosen) =>
        Assert.Equal((chosen, ""), ServiceRange.Choose(_layout, "", [(IPNetwork.Parse(network), "eth0")]));

    [Fact]
    public void The_range_is_kept_when_the_machine_changes_networks()
    {
        ServiceRange.Choose(_layout, "", []);
        (string range, string fault) = ServiceRange.Choose(_layout, "", [(IPNetwork.Parse("10.104.0.0/24"), "wlan0")]);
        Assert.Equal("10.96.0.0/12", range);
        Assert.Contains("overlaps 10.104.0.0/24 on wlan0", fault, StringComparison.Ordinal);
    }

    [Fact]
    public void A_cluster_of_an_older_release_keeps_the_former_default_range()
    {
        Directory.CreateDirectory(_layout.Etcd);
        Assert.Equal("10.96.0.0/12", ServiceRange.Choose(_layout, "", [(IPNetwork.Parse("10.104.0.0/24"), "eth0")]).Range);
    }

    [Fact]
    public void An_explicit_range_is_used_and_kept()
    {
        Assert.Equal("10.50.0.0/16", ServiceRange.Choose(_layout, "10.50.0.0/16", []).Range);
        Assert.Equal("10.50.0.0/16", ServiceRange.Choose(_layout, "", []).Range);
    }

    [Fact]
    public void Routes_are_considered_except_the_default_one_and_those_of_clusters() =>
    Assert.Equal([(IPNetwork.Parse("10.104.0.0/24"), "tun0")], ServiceRange.Routes(
        "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n" +
        "eth0\t00000000\t0102000A\t0003\t0\t0\t0\t00000000\t0\t0\t0\n" +
        "tun0\t0000680A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n" +
        "kap12345678\t0000600A\t00000000\t0001\t0\t0\t100\t0000F0FF\t0\t0\t0\n"));
}

using System.Net;
using Kapell.Network.VirtualIp;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class VirtualIpTests
{
    [Fact]
    public void A_stalled_machine_loses_the_address_before_another_may_take_it() => Assert.True(
        VirtualIpHolder.Lease.RenewDeadline + VirtualIpHolder.Lifetime + VirtualIpHolder.KernelSlack < VirtualIpHolder.Lease.LeaseDuration);

    [Fact]
    public void The_announcement_names_the_address_as_sender_and_target() => Assert.Equal(
        "FFFFFFFFFFFF02000000000108060001080006040001020000000001C0000264000000000000C0000264",
        Convert.ToHexString(ArpAnnouncement.Frame([2, 0, 0, 0, 0, 1], IPAddress.Parse("192.0.2.100"))));

    [Fact]
    public void The_neighbor_advertisement_overrides_the_former_holder() => Assert.Equal(
        "8800000020000000" + "20010DB8000000000000000000000100" + "0201020000000001",
        Convert.ToHexString(NeighborAdvertisement.Message([2, 0, 0, 0, 0, 1], IPAddress.Parse("2001:db8::100"))));
}

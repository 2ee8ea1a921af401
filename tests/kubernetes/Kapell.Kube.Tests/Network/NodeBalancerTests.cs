using System.Text;
using Kapell.Machinery;
using Kapell.Network.LoadBalancer;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class NodeBalancerTests
{
    [Fact]
    public void A_status_that_is_cleared_again_and_again_rests_for_a_minute()
    {
        FakeTimeProvider time = new();
        OtherBalancers others = new(time);
        KubeObject service = new("""{"metadata":{"uid":"1"}}"""u8.ToArray());
        for (int fills = 0; fills < 5; fills++)
        {
            Assert.False(others.IsClearedOften(service));
            others.CountFill(service);
        }

        Assert.True(others.IsClearedOften(service));
        time.Advance(TimeSpan.FromMinutes(1));
        Assert.False(others.IsClearedOften(service));
    }

    [Theory]
    [InlineData("kube-system", "")]
    [InlineData("default", "port 80/TCP")]
    public void Only_the_Service_of_the_ingress_gets_a_port_on_which_the_node_listens(string space, string taken)
    {
        KubeObject service = new(Encoding.UTF8.GetBytes($$"""
            {"metadata":{"namespace":"{{space}}","name":"kapell-ingress"},"spec":{"type":"LoadBalancer","ports":[{"port":80}]} }
            """));
        Assert.Equal(taken, Assert.Single(NodeBalancer.Decide([service], new HashSet<(string, int)> { ("TCP", 80) })).Taken);
    }
}

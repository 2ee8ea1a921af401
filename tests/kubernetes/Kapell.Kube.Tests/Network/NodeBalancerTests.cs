using System.Text;
using Kapell.Machinery;
using Kapell.Network.LoadBalancer;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class NodeBalancerTests
{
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

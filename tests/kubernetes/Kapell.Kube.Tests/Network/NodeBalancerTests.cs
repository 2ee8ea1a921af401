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

    [Fact]
    public void A_Service_with_an_address_keeps_its_port_against_an_older_one()
    {
        static KubeObject Service(string name, string year, string addresses) => new(Encoding.UTF8.GetBytes($$"""
            {"metadata":{"namespace":"a","name":"{{name}}","creationTimestamp":"{{year}}-01-01T00:00:00Z"},
             "spec":{"type":"LoadBalancer","ports":[{"port":25}]},"status":{"loadBalancer":{"ingress":[{{addresses}}]} } }
            """));
        KubeObject[] services = [Service("older", "2025", ""), Service("mail", "2026", """{"ip":"10.0.0.1"}""")];

        IEnumerable<(string, string)> decided =
            NodeBalancer.Decide(services, new HashSet<(string, int)>()).Select(static found => (found.Service.Name, found.Taken));

        Assert.Equal([("mail", ""), ("older", "port 25/TCP (by service a/mail)")], decided);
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

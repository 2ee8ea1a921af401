using Kapell.Cluster.Joining;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class NodeSettingsTests
{
    [Theory]
    [InlineData("dns,network-policies", "", "dns")]
    [InlineData("cni,routes,network-policies", "", null)] // Another CNI enforces the policies.
    [InlineData("", "network-policies", null)]
    public void A_worker_switches_policies_on_with_its_cluster_and_nothing_off(string ofWorker, string ofCluster, string? expected)
    {
        static string[] Split(string list) => list.Split(',', StringSplitOptions.RemoveEmptyEntries);
        NodeSettings joined = new() { ClusterCidr = "a", ServiceCidr = "b", Disabled = Split(ofWorker), SeccompDefault = false };

        NodeSettings? newer = joined.WithGuardsOf(Split(ofCluster), seccompDefault: false);

        Assert.Equal(expected, newer is null ? null : string.Join(',', newer.Disabled));
        Assert.True(joined.WithGuardsOf(joined.Disabled, seccompDefault: true)?.SeccompDefault);
    }
}

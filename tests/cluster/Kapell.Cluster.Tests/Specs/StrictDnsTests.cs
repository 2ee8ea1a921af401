using Kapell.Client;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests.Specs;

public sealed class StrictDnsTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    [Fact]
    public async Task DNS_becomes_strict_only_in_a_cluster_without_policies()
    {
        CancellationToken none = TestContext.Current.CancellationToken;
        async Task<bool> BecomesStrictAsync()
        {
            await ClusterDns.MakeStrictAsync(cluster.Client, none);
            KubeObject system = await cluster.Client.GetAsync(Resources.Namespaces, new ObjectKey("", "kube-system"), none);
            return system.Labels.ContainsKey("kapell.io/strict-dns");
        }

        GroupVersionResource policies = new("networking.k8s.io", "v1", "networkpolicies");
        KubeObject policy = await cluster.CreateAsync(policies, "shop", "metadata: {name: a}\nspec: {podSelector: {}}");
        Assert.False(await BecomesStrictAsync());
        await cluster.Client.DeleteAsync(policies, policy.Key, DeleteOptions.None, none);
        Assert.True(await BecomesStrictAsync());
    }
}

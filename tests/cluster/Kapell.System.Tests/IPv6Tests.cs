using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Slow)]
[Collection(Lanes.MoreClusters)]
public sealed class IPv6Tests
{
    [Fact(Explicit = true)]
    public Task A_dual_stack_cluster_carries_both_families() => Script.Named("ipv6", "--short", "ipv4,ipv6").RunAsync();

    [Fact(Explicit = true)]
    public Task A_cluster_works_without_IPv4() => Script.Named("ipv6", "--short", "ipv6").RunAsync();
}

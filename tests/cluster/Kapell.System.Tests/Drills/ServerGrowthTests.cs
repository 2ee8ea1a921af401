using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Drills;

/// <summary>Measures the time to three voters, and the failover of their virtual IP.</summary>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Last)]
[Collection(Lanes.Alone)]
public sealed class ServerGrowthTests
{
    [Fact(Explicit = true)]
    public Task One_server_becomes_three() => ThreeServers.GrowAsync(isIPv6: false);
}

using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Drills;

/// <summary>The way to three voters, and the failover of their virtual IP. <see cref="SoakTests"/> has the limit of a minute.</summary>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Last)]
public sealed class ServerGrowthTests
{
    [Fact(Explicit = true)]
    public Task One_server_becomes_three() => ThreeServers.GrowAsync(isIPv6: false, growthMax: TimeSpan.FromMinutes(5));
}

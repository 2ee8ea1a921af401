using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Slow)]
[Collection(Lanes.MoreClusters)]
public sealed class ConsulClientTests
{
    [Fact(Explicit = true)]
    public Task Unmodified_clients_work() => Script.Named("consul", "clients").RunIsolatedAsync();
}

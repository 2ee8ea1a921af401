using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

/// <summary>Applications in real containers. These tests share a lane because both use this machine's own network.</summary>
[Trait(Suite.Name, Suite.Slow)]
public sealed class ApplicationTests
{
    [Fact(Explicit = true)]
    public Task The_shop_runs_and_is_restored() => Script.Named("shop").RunAsync();

    [Fact(Explicit = true)]
    public Task Two_operators_run() => Script.Named("operators").RunAsync();
}

using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

/// <summary>These tests share a lane because both use the default data folder, and with it one folder in <c>/run</c>.</summary>
[Trait(Suite.Name, Suite.Slow)]
public sealed class ManualTests
{
    [Fact(Explicit = true)]
    public Task The_documented_commands_work() => Script.Named("documented").RunAsync();

    [Fact(Explicit = true)]
    public Task Up_works_without_a_registry() => Script.Named("no-registry").RunAsync();
}

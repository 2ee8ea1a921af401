using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

/// <summary>The main job: <c>kapell up</c> with real containers, driven by kubectl.</summary>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Background)]
public sealed class FirstLightTests
{
    [Fact(Explicit = true)]
    public Task First_light() => Script.Named("first-light").RunIsolatedAsync();
}

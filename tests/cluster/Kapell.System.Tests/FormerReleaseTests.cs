using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>Builds the program for the upgrade tests, beside <see cref="PackageTests"/>, which often use only one processor.</summary>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Builds)]
public sealed class FormerReleaseTests
{
    [Fact(Explicit = true)]
    public async Task The_former_release_is_built() =>
        Assert.StartsWith("kapell ", await TestProcess.RunAsync(await FormerRelease.ProgramAsync(), "version"), StringComparison.Ordinal);
}

using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>The program for the upgrade tests. <c>./test</c> has built it by now; in any other run this test does.</summary>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Builds)]
public sealed class FormerReleaseTests
{
    [Fact(Explicit = true)]
    public async Task The_former_release_is_built() =>
        Assert.StartsWith("kapell ", await TestProcess.RunAsync(await FormerRelease.ProgramAsync(), "version"), StringComparison.Ordinal);
}

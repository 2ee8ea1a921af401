using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Builds)]
public sealed class PackageTests
{
    [Fact(Explicit = true)]
    public Task The_packages_of_the_last_commit_and_the_quickstart_work_outside_the_checkout() => Script.Named("packages").RunAsync();
}

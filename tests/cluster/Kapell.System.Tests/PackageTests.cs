using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Slow)]
public sealed class PackageTests
{
    [Fact(Explicit = true)]
    public Task The_packages_of_the_last_commit_work_outside_the_checkout() =>
        (Script.Named("packages") with { Limit = TimeSpan.FromMinutes(50) }).RunAsync();
}

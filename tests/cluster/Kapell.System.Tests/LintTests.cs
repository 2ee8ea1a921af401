using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Quick)]
public sealed class LintTests
{
    [Fact]
    public Task Sources_are_formatted_and_scripts_pass_shellcheck() => new Script("lint done", "eng/lint").RunAsync();
}

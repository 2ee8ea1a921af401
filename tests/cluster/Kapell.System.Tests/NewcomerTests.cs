using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Slow)]
public sealed class NewcomerTests
{
    [Fact(Explicit = true)]
    public Task Up_works_without_root_through_sudo_and_with_a_configuration_file() => Script.Named("settings").RunAsync();

    [Fact(Explicit = true)]
    public Task The_tour_shows_what_it_claims() => TourRun.PassesAsync(Script.DefaultLimit, "en");

    [Fact(Explicit = true)]
    public Task A_chapter_runs_in_Korean() => TourRun.PassesAsync(Script.DefaultLimit, "ko", "leader");

    [Fact(Explicit = true)]
    public Task An_exercise_is_solved() => TourRun.PassesAsync(Script.DefaultLimit, "ko", "--exercises", "port");
}

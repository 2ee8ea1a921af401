namespace Kapell.SystemTests.Harness;

/// <summary>
/// The trait by which <c>./test</c> selects system tests. Slow and soak tests are also explicit, so a plain <c>dotnet test</c> omits them.
/// </summary>
internal static class Suite
{
    public const string Name = "Suite";
    public const string Quick = "quick";
    public const string Slow = "slow";
    public const string Soak = "soak";

    /// <summary>A second trait, for the slow tests that <c>./test</c> starts first or last.</summary>
    public const string Stage = "Stage";

    /// <summary>The stage that the other slow tests wait for, because their labs would starve a compiler.</summary>
    public const string Builds = "builds";

    /// <summary>The stage that runs beside the builds, because it mostly waits.</summary>
    public const string Background = "background";

    /// <summary>
    /// The stage after all others. First come the tests with the former release, whose JIT compiler would starve beside many labs. Then,
    /// in <see cref="Lanes.Alone"/>, come those that measure pauses.
    /// </summary>
    public const string Last = "last";
}

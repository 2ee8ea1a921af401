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
}

namespace Kapell.Consul.Tests;

/// <summary>The random choices of generated cases. <c>KAPELL_SEED</c> chooses others, and <c>KAPELL_COUNT</c> more.</summary>
internal static class Draws
{
    public static Random Seeded() => new((int)long.Parse(Environment.GetEnvironmentVariable("KAPELL_SEED") ?? "1"));

    public static int Count(int usual) => int.Parse(Environment.GetEnvironmentVariable("KAPELL_COUNT") ?? $"{usual}");

    public static T Any<T>(this Random random, params T[] choices) => choices[random.Next(choices.Length)];

    public static T? Maybe<T>(this Random random, params T[] choices) => random.Next(4) == 0 ? random.Any(choices) : default;
}

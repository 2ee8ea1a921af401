using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;

namespace Kapell.Differential.Harness;

/// <summary>Chooses the generated cases. A case's input depends only on its name and seed, so that it can be repeated alone.</summary>
internal static class Seeds
{
    /// <summary>True if <c>KAPELL_SEED</c> is set, which it is not in CI.</summary>
    public static bool IsChosen => Number("KAPELL_SEED") is not null;

    /// <summary>Returns <c>KAPELL_COUNT</c> consecutive seeds, from <c>KAPELL_SEED</c> or 1.</summary>
    public static IEnumerable<int> Range(int defaultCount) =>
        Enumerable.Range(Number("KAPELL_SEED") ?? 1, Number("KAPELL_COUNT") ?? defaultCount);

    /// <summary>False if the regular expression in <c>KAPELL_ONLY</c> leaves out the cases of this name.</summary>
    public static bool Includes(string name) => Regex.IsMatch(name, Environment.GetEnvironmentVariable("KAPELL_ONLY") ?? "");

    public static Random RandomOf(string name, int seed) =>
        new(BitConverter.ToInt32(SHA256.HashData(Encoding.UTF8.GetBytes($"{name} {seed}"))));

    /// <summary>The command that repeats one case of the running test.</summary>
    public static string HowToRepeat(string name, int seed) => $"KAPELL_ONLY='^{name}$' KAPELL_SEED={seed} KAPELL_COUNT=1 "
        + $"./test Kapell.Differential {TestContext.Current.TestClass?.TestClassSimpleName}";

    public static T Pick<T>(this Random random, params IReadOnlyList<T> choices) => choices[random.Next(choices.Count)];

    public static bool OneIn(this Random random, int count) => random.Next(count) == 0;

    private static int? Number(string variable) =>
        Environment.GetEnvironmentVariable(variable) is { Length: > 0 } text ? int.Parse(text, CultureInfo.InvariantCulture) : null;
}

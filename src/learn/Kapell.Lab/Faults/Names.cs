namespace Kapell.Lab.Faults;

/// <summary>Formats lists of machine names for messages.</summary>
public static class Names
{
    /// <summary>Joins names as <c>a</c>, <c>a and b</c> or <c>a, b and c</c>.</summary>
    public static string Join(IReadOnlyList<string> names) =>
        names.Count < 2 ? string.Concat(names) : string.Join(", ", names.Take(names.Count - 1)) + " and " + names[^1];
}

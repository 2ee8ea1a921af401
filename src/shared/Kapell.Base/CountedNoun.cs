using System.Globalization;

namespace Kapell.Base;

/// <summary>Pluralizes nouns in messages: <c>1 pod</c>, <c>2 pods</c>.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class CountedNoun
{
    /// <summary>Formats a count with its noun in singular or plural.</summary>
    /// <param name="many">The plural form; null to append <c>s</c> to the singular.</param>
    public static string Of(long count, string one, string? many = null) =>
        string.Create(CultureInfo.InvariantCulture, $"{count} {Form(count, one, many)}");

    /// <summary>The noun or verb that agrees with a count, without the number.</summary>
    public static string Form(long count, string one, string? many = null) => count == 1 ? one : many ?? one + "s";
}

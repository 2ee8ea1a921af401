using System.Globalization;
using System.Text.RegularExpressions;

namespace Kapell.Cel.Functions;

/// <summary>A semantic version, as in Kubernetes' CEL semver library. <c>Before</c> is the pre-release part, or empty.</summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/cel/library/semverlib.go</remarks>
public sealed partial record SemanticVersion(long Major, long Minor, long Patch, string Before)
{
    /// <summary>Parses a semantic version; null if the text is not one.</summary>
    /// <param name="text">The version.</param>
    /// <param name="lenient">True to also accept a leading v, leading zeros and missing parts, as in <c>v1.2</c>.</param>
    public static SemanticVersion? Parse(string text, bool lenient = false)
    {
        Match match = (lenient ? Lenient() : Strict()).Match(text);
        return match.Success && Number(1) is { } major && Number(2) is { } minor && Number(3) is { } patch
            ? new SemanticVersion(major, minor, patch, match.Groups[4].Value) : null;

        long? Number(int group) =>
            match.Groups[group].Value is { Length: 0 } ? 0
                : long.TryParse(match.Groups[group].Value, CultureInfo.InvariantCulture, out long n) ? n : null;
    }

    /// <summary>Compares by precedence: negative if this version is lower than the other.</summary>
    internal int Against(SemanticVersion other)
    {
        int numbers = (Major, Minor, Patch).CompareTo((other.Major, other.Minor, other.Patch));
        return numbers != 0 ? numbers : Before.Length == 0 || other.Before.Length == 0
            ? other.Before.Length.CompareTo(Before.Length) switch { 0 => 0, > 0 => 1, _ => -1 }
            : Compare(Before.Split('.'), other.Before.Split('.'));
    }

    internal static object? Global(string name, object?[] a) => (name, a) switch
    {
        ("semver", [string s]) => Parse(s) ?? throw new CelException($"invalid semantic version \"{s}\""),
        ("semver", [string s, bool lenient]) => Parse(s, lenient) ?? throw new CelException($"invalid semantic version \"{s}\""),
        ("isSemver", [string s]) => Parse(s) is not null,
        ("isSemver", [string s, bool lenient]) => Parse(s, lenient) is not null,
        _ => null,
    };

    internal object? Member(string name, object?[] a) => (name, a) switch
    {
        ("major", []) => Major,
        ("minor", []) => Minor,
        ("patch", []) => Patch,
        ("compareTo", [SemanticVersion other]) => (long)Math.Sign(Against(other)),
        ("isLessThan", [SemanticVersion other]) => Against(other) < 0,
        ("isGreaterThan", [SemanticVersion other]) => Against(other) > 0,
        _ => null,
    };

    /// <summary>
    /// Compares pre-release identifiers: numeric ones by value and before alphanumeric ones, those in ASCII order, and a shorter list
    /// before a longer one (semver.org, rule 11).
    /// </summary>
    private static int Compare(string[] a, string[] b)
    {
        for (int i = 0; i < Math.Min(a.Length, b.Length); i++)
        {
            bool x = long.TryParse(a[i], CultureInfo.InvariantCulture, out long left),
                y = long.TryParse(b[i], CultureInfo.InvariantCulture, out long right);
            int order = x && y ? left.CompareTo(right) : x != y ? (x ? -1 : 1) : string.CompareOrdinal(a[i], b[i]);
            if (order != 0)
            {
                return order;
            }
        }

        return a.Length.CompareTo(b.Length);
    }

    [GeneratedRegex(@"^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(?:-([0-9A-Za-z.-]+))?(?:\+[0-9A-Za-z.-]+)?$")]
    private static partial Regex Strict();

    [GeneratedRegex(@"^v?0*(\d+)(?:\.0*(\d+))?(?:\.0*(\d+))?(?:-([0-9A-Za-z.-]+))?(?:\+[0-9A-Za-z.-]+)?$")]
    private static partial Regex Lenient();
}

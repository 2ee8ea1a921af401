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

    /// <summary>Parses as Kubernetes does, which unlike <see cref="Parse"/> refuses <c>1.0.0-01</c> and <c>1.0.0-a..b</c>.</summary>
    /// <param name="normalizes">True to drop a leading v and leading zeros, and to add missing parts.</param>
    internal static SemanticVersion? ParseExactly(string text, bool normalizes)
    {
        if (normalizes)
        {
            string[] parts = text[(text.StartsWith('v') ? 1 : 0)..].Split('.', 3);
            text = string.Join('.', parts.Select(WithOneNumber).Concat(["0", "0"]).Take(3));
        }

        return Exact().IsMatch(text) ? Parse(text) : null;

        static string WithOneNumber(string part) => part.TrimStart('0') switch
        {
            _ when part.Length <= 1 => part,
            [>= '1' and <= '9', ..] rest => rest,
            var rest => "0" + rest,
        };
    }

    /// <summary>
    /// Compares pre-release identifiers: numeric ones by value and before alphanumeric ones, those in ASCII order, and a shorter list
    /// before a longer one (semver.org, rule 11).
    /// </summary>
    private static int Compare(string[] a, string[] b)
    {
        for (int i = 0; i < Math.Min(a.Length, b.Length); i++)
        {
            bool x = long.TryParse(a[i], NumberStyles.None, CultureInfo.InvariantCulture, out long left),
                y = long.TryParse(b[i], NumberStyles.None, CultureInfo.InvariantCulture, out long right);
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

    [GeneratedRegex(@"^(?>[0-9.]+)(?>[-.](?!0[0-9]+([.+]|\z))[0-9A-Za-z-]+)*(\+[0-9A-Za-z-]+(\.[0-9A-Za-z-]+)*)?\z")]
    private static partial Regex Exact();

    [GeneratedRegex(@"^v?0*(\d+)(?:\.0*(\d+))?(?:\.0*(\d+))?(?:-([0-9A-Za-z.-]+))?(?:\+[0-9A-Za-z.-]+)?$")]
    private static partial Regex Lenient();
}

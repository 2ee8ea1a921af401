using System.Globalization;

namespace Kapell.Core.PodSecurity;

/// <summary>A Pod Security level, pinned to the policy of one Kubernetes version.</summary>
/// <param name="Minor">The minor version, such as 35 for v1.35; <see cref="Latest"/> for the newest.</param>
public readonly record struct LevelVersion(SecurityLevel Level, int Minor)
{
    /// <summary>The minor version that represents <c>latest</c>.</summary>
    public const int Latest = int.MaxValue;

    /// <summary>Parses a policy version, <c>latest</c> or <c>v1.N</c>, into its minor number.</summary>
    public static bool TryParseVersion(string text, out int minor)
    {
        minor = Latest;
        if (text == "latest")
        {
            return true;
        }

        string number = text.StartsWith("v1.", StringComparison.Ordinal) ? text[3..] : "";
        bool plain = number.Length > 0 && number.All(char.IsAsciiDigit) && (number.Length == 1 || number[0] != '0');
        return plain && int.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out minor);
    }

    /// <summary>
    /// Parses <c>privileged</c>, <c>baseline</c> or <c>restricted</c>. Other text returns false and the restricted level.
    /// </summary>
    public static bool TryParseLevel(string text, out SecurityLevel level)
    {
        (bool known, level) = text switch
        {
            "privileged" => (true, SecurityLevel.Privileged),
            "baseline" => (true, SecurityLevel.Baseline),
            "restricted" => (true, SecurityLevel.Restricted),
            _ => (false, SecurityLevel.Restricted),
        };
        return known;
    }

    /// <summary>Formats the value as <c>level:version</c>, such as <c>baseline:latest</c>.</summary>
    public override string ToString() =>
        Level.ToString().ToLowerInvariant() + ":" + (Minor == Latest ? "latest" : "v1." + Minor.ToString(CultureInfo.InvariantCulture));
}

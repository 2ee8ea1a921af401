using System.Globalization;
using System.Net;
using System.Net.Mail;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Machinery.Decoding;

namespace Kapell.Machinery.Structural;

/// <summary>Validates strings against the <c>format</c> keyword of a schema.</summary>
/// <remarks>Kubernetes: k8s.io/kube-openapi/pkg/validation/strfmt</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static partial class TextFormats
{
    private const string HostLetter = @"[0-9\p{S}\p{L}]";

    /// <summary>True if the value has the format, such as <c>date-time</c> or <c>ipv4</c>. An unknown format accepts every value.</summary>
    public static bool Fits(string format, string value) => format.Replace("-", "", StringComparison.Ordinal) switch
    {
        "date" => DateOnly.TryParseExact(value, "yyyy-MM-dd", CultureInfo.InvariantCulture, DateTimeStyles.None, out _),
        "datetime" => value.Split('T', 't') is [string date, string time, ..] && Fits("date", date) && TimePattern().IsMatch(time),
        "duration" => DurationPattern().IsMatch(value),
        "email" => MailAddress.TryCreate(value, out MailAddress? mail) && (mail.Address == value.Trim() || value.EndsWith('>')),
        "hostname" => value.Length <= 255 && value.Split('.').All(static label => label.Length <= 63) && HostPattern().IsMatch(value),
        "ipv4" => IsIPv4(value) || (IsIPv6(value) && value.Contains('.', StringComparison.Ordinal)),
        "ipv6" => IsIPv6(value) && value.Split('.') is not [_, .., ['0', _, ..]], // IPAddress allows a leading zero in the last byte
        "cidr" => value.Split('/') is [string address, string bits]
            && ((IsIPv4(address) && IsAtMost(bits, 32)) || (IsIPv6(address) && IsAtMost(bits, 128))),
        "mac" => MacPattern().IsMatch(value) && value.Count(char.IsAsciiHexDigit) is 12 or 16 or 40,
        "uuid" => UuidPattern().IsMatch(value),
        "uuid3" => UuidPattern().Match(value).Groups["version"].Value == "3",
        "uuid4" or "uuid5" => UuidPattern().Match(value) is { Success: true } uuid && uuid.Groups["version"].Value[0] == format[^1]
            && "89abAB".Contains(uuid.Groups["variant"].Value, StringComparison.Ordinal),
        "uri" => GoUrl.TryParseRequestUri(value, out _, out _),
        "byte" => value.Length > 0 && !value.AsSpan().ContainsAny('\r', '\n') && Base64.FirstFault(value) < 0,
        "hexcolor" => HexPattern().IsMatch(value),
        "rgbcolor" => RgbPattern().Match(value) is { Success: true } rgb
            && rgb.Groups["n"].Captures.All(static n => IsAtMost(n.Value, 255)),
        "bsonobjectid" => value.Length == 24 && value.All(char.IsAsciiHexDigit),
        "isbn" => Fits("isbn10", value) || Fits("isbn13", value),
        "isbn10" => IsIsbn10(WithoutSeparators(value)),
        "isbn13" => IsIsbn13(WithoutSeparators(value)),
        "creditcard" => IsCardNumber(string.Concat(value.Where(char.IsAsciiDigit))),
        "ssn" => SsnPattern().IsMatch(value),
        "k8sshortname" => Names.IsDns1123Label(value).Count == 0,
        "k8slongname" => Names.IsDns1123Subdomain(value).Count == 0,
        _ => true,
    };

    private static bool IsAtMost(string digits, int max) =>
        int.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out int number) && number <= max;

    // Leading zeros are allowed and decimal, which IPAddress would read as octal.
    private static bool IsIPv4(string value) => value.Split('.') is { Length: 4 } parts && parts.All(static part => IsAtMost(part, 255));

    private static bool IsIPv6(string value) =>
        value.Contains(':', StringComparison.Ordinal) && !value.AsSpan().ContainsAny('%', '[', '/') && IPAddress.TryParse(value, out _);

    private static string WithoutSeparators(string value) => string.Concat(value.Where(static c => c != '-' && !char.IsWhiteSpace(c)));

    private static bool IsIsbn10(string code) => code is { Length: 10 } and [.., 'X' or (>= '0' and <= '9')]
        && code[..9].All(char.IsAsciiDigit) && code.Select(static (c, i) => (i + 1) * (c == 'X' ? 10 : c - '0')).Sum() % 11 == 0;

    private static bool IsIsbn13(string code) =>
        code.Length == 13 && code.All(char.IsAsciiDigit) && code.Select(static (c, i) => (i % 2 == 0 ? 1 : 3) * (c - '0')).Sum() % 10 == 0;

    // Luhn's checksum doubles every second digit from the right.
    private static bool IsCardNumber(string digits) => CardPattern().IsMatch(digits)
        && digits.Reverse().Select(static (c, i) => (c - '0') << (i % 2)).Sum(static n => n > 9 ? n - 9 : n) % 10 == 0;

    [GeneratedRegex(@"^([01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9](.[0-9]+)?([Zz]|[+-][0-9]{2}:[0-9]{2})\z")]
    private static partial Regex TimePattern();

    // One number with a known unit anywhere in the text is enough, as in "about 3 weeks".
    [GeneratedRegex(@"(?i)^[+-]?0\z|[0-9]\.?\s*(([nuµμm]?s|m|hr?|d|wk?)(?![a-zµ])|nano|micro|milli|sec|min|hour|day|week)")]
    private static partial Regex DurationPattern();

    // A name without a dot may have a hyphen only as its second character. A longer name ends with letters.
    [GeneratedRegex($@"^({HostLetter}-?{HostLetter}*|({HostLetter}(-*{HostLetter})*\.)+\p{{L}}{{2,}})\z")]
    private static partial Regex HostPattern();

    [GeneratedRegex(@"(?i)^([0-9a-f]{2}((:[0-9a-f]{2})+|(-[0-9a-f]{2})+)|[0-9a-f]{4}(\.[0-9a-f]{4})+)\z")]
    private static partial Regex MacPattern();

    [GeneratedRegex(@"(?i)^[0-9a-f]{8}-?[0-9a-f]{4}-?(?<version>[0-9a-f])[0-9a-f]{3}-?(?<variant>[0-9a-f])[0-9a-f]{3}-?[0-9a-f]{12}\z")]
    private static partial Regex UuidPattern();

    [GeneratedRegex(@"^#?([0-9a-fA-F]{3}|[0-9a-fA-F]{6})\z")]
    private static partial Regex HexPattern();

    [GeneratedRegex(@"^rgb\((\s*(?<n>0|[1-9][0-9]*)\s*,){2}\s*(?<n>0|[1-9][0-9]*)\s*\)\z")]
    private static partial Regex RgbPattern();

    [GeneratedRegex(@"^[0-9]{3}[- ][0-9]{2}[- ][0-9]{4}\z")]
    private static partial Regex SsnPattern();

    // The issuers' prefixes, for numbers of 13, 14, 15 and 16 digits.
    [GeneratedRegex(@"^((?=.{13}\z)4|(?=.{14}\z)(30[0-5]|3[68])|(?=.{15}\z)(3[47]|2131|1800)|(?=.{16}\z)(4|5[1-5]|6011|65|35))")]
    private static partial Regex CardPattern();
}

using System.Globalization;
using System.Net;
using System.Net.Mail;
using System.Text.RegularExpressions;

namespace Kapell.Machinery.Structural;

/// <summary>Validates strings against the <c>format</c> keyword of a schema.</summary>
/// <remarks>Kubernetes: k8s.io/kube-openapi/pkg/validation/strfmt</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static partial class TextFormats
{
    /// <summary>True if the value has the format, such as <c>date-time</c> or <c>ipv4</c>. An unknown format accepts every value.</summary>
    public static bool Fits(string format, string value) => format switch
    {
        "date" => DateOnly.TryParseExact(value, "yyyy-MM-dd", CultureInfo.InvariantCulture, DateTimeStyles.None, out _),
        "date-time" or "datetime" => DateTimePattern().IsMatch(value)
            && DateTimeOffset.TryParse(value.ToUpperInvariant(), CultureInfo.InvariantCulture, out _),
        "duration" => DurationPattern().IsMatch(value),
        "email" => MailAddress.TryCreate(value, out MailAddress? mail) && mail.Address == value,
        "hostname" => value.Length is > 0 and <= 255 && HostPattern().IsMatch(value),
        "ipv4" => IPAddress.TryParse(value, out IPAddress? four) && four.AddressFamily == System.Net.Sockets.AddressFamily.InterNetwork
            && value.Count(c => c == '.') == 3,
        "ipv6" => IPAddress.TryParse(value, out IPAddress? six) && six.AddressFamily == System.Net.Sockets.AddressFamily.InterNetworkV6,
        "cidr" => value.Contains('/', StringComparison.Ordinal) && IPNetwork.TryParse(value, out _),
        "mac" => MacPattern().IsMatch(value),
        "uuid" or "uuid3" or "uuid4" or "uuid5" => Guid.TryParse(value, out _),
        "uri" => Uri.TryCreate(value, UriKind.Absolute, out _) || value.StartsWith('/'),
        "byte" => Convert.TryFromBase64String(value, new byte[value.Length], out _),
        "hexcolor" => HexPattern().IsMatch(value),
        _ => true,
    };

    [GeneratedRegex(@"^[0-9]{4}-[0-9]{2}-[0-9]{2}[Tt ][0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]+)?([Zz]|[+-][0-9]{2}:[0-9]{2})\z")]
    private static partial Regex DateTimePattern();

    [GeneratedRegex(@"^-?([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h|d|w))+\z|^0\z")]
    private static partial Regex DurationPattern();

    [GeneratedRegex(@"^([a-zA-Z0-9_]([a-zA-Z0-9_-]{0,61}[a-zA-Z0-9_])?)(\.[a-zA-Z0-9_]([a-zA-Z0-9_-]{0,61}[a-zA-Z0-9_])?)*\.?\z")]
    private static partial Regex HostPattern();

    [GeneratedRegex(@"^([0-9A-Fa-f]{2}[:-]){5}[0-9A-Fa-f]{2}\z")]
    private static partial Regex MacPattern();

    [GeneratedRegex(@"^#?([0-9a-fA-F]{3}|[0-9a-fA-F]{6})\z")]
    private static partial Regex HexPattern();
}

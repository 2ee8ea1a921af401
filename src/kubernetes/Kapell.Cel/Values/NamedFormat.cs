using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.Cel.Values;

/// <summary>A string format of Kubernetes' CEL library, such as <c>format.dns1123Label()</c>.</summary>
/// <param name="PatternLength">A validation costs as much as matching a pattern of this length.</param>
internal sealed record NamedFormat(string Name, int PatternLength, Func<string, IReadOnlyList<string>> Validate)
{
    public static readonly NamedFormat[] All =
    [
        new("dns1123Label", 30, Names.IsDns1123Label),
        new("dns1123Subdomain", 60, Names.IsDns1123Subdomain),
        new("dns1035Label", 30, Names.IsDns1035Label),
        new("dns1123LabelPrefix", 30, static s => NameChecks.Dns1123Label(s, true)),
        new("dns1123SubdomainPrefix", 60, static s => NameChecks.Dns1123Subdomain(s, true)),
        new("dns1035LabelPrefix", 30, static s => NameChecks.Dns1035Label(s, true)),
        new("qualifiedName", 60, Names.IsQualifiedName),
        new("labelValue", 40, Names.IsLabelValue),
        new("uri", 1103, static s => GoUrl.TryParseRequestUri(s, out _, out string? why) ? [] : [why]),
        new("uuid", 70, static s => TextFormats.Fits("uuid", s) ? [] : ["does not match the UUID format"]),
        new("byte", 84, static s => TextFormats.Fits("byte", s) ? [] : ["invalid base64"]),
        new("date", 71, static s => TextFormats.Fits("date", s) ? [] : ["invalid date"]),
        new("datetime", 71, static s => TextFormats.Fits("datetime", s) ? [] : ["invalid datetime"]),
    ];
}

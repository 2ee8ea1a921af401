using System.Net;

namespace Kapell.Consul.Discovery;

/// <summary>
/// A DNS name without Consul's domain: [TAG.]NAME.service, _NAME._TAG[.service], NAME.connect, NAME.query, NAME.node or HEX.addr, each
/// with an optional .DC or .DC.dc.
/// </summary>
internal sealed record ZoneName(string Kind, string Subject, string Tag, string Datacenter)
{
    /// <returns>Null if the name has none of the forms.</returns>
    public static ZoneName? Parse(string name, string ownDatacenter)
    {
        string[] labels = name.Split('.');
        if (labels is [_, _, _, .., "dc"] && !IsKind(labels[^2]))
        {
            labels = labels[..^1];
        }

        if (labels is [['_', ..], ['_', ..], ..] && !labels.Any(IsKind))
        {
            labels = [.. labels[..2], "service", .. labels[2..]];
        }

        int at = Array.FindLastIndex(labels, IsKind);
        if (at < 1 || at < labels.Length - 2)
        {
            return null;
        }

        string kind = labels[at];
        string datacenter = at == labels.Length - 1 ? ownDatacenter : labels[^1];
        return (kind, labels[..at]) switch
        {
            ("service" or "query", [['_', .. var subject], ['_', .. var tag]]) => new(kind, subject, tag == "tcp" ? "" : tag, datacenter),
            ("service" or "connect", [.. var tag, var subject]) => new(kind, subject, string.Join('.', tag), datacenter),
            (_, var subject) => new(kind, string.Join('.', subject), "", datacenter),
        };
    }

    /// <summary>Returns the address that a name below in-addr.arpa or ip6.arpa stands for; else null.</summary>
    public static IPAddress? Reversed(string name) => Enumerable.Reverse(name.Split('.')).ToArray() switch
    {
        ["arpa", "in-addr", .. { Length: 4 } octets] when IPAddress.TryParse(string.Join('.', octets), out IPAddress? ip) => ip,
        ["arpa", "ip6", .. { Length: 32 } digits] when digits.All(static digit => digit is [char c] && char.IsAsciiHexDigit(c)) =>
            new IPAddress(Convert.FromHexString(string.Concat(digits))),
        _ => null,
    };

    /// <summary>Returns the read of the API that answers the name, ready for a further parameter.</summary>
    public string Target(string ownDatacenter)
    {
        string subject = Uri.EscapeDataString(Subject);
        string target = Kind switch
        {
            "node" => $"catalog/node/{subject}?",
            "query" => $"query/{subject}/execute?",
            _ when Tag.Length > 0 => $"health/{Kind}/{subject}?tag={Uri.EscapeDataString(Tag)}&",
            _ => $"health/{Kind}/{subject}?",
        };
        return Datacenter == ownDatacenter ? target : $"{target}dc={Uri.EscapeDataString(Datacenter)}&";
    }

    private static bool IsKind(string label) => label is "service" or "connect" or "query" or "node" or "addr";
}

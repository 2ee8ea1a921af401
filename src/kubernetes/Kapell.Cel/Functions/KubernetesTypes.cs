using System.Net;
using System.Net.Sockets;
using Kapell.Cel.Values;
using Kapell.Machinery;

namespace Kapell.Cel.Functions;

/// <summary>Kubernetes' CEL libraries for quantities, IP addresses, CIDRs, URLs and named formats.</summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/cel/library</remarks>
internal static class KubernetesTypes
{
    private static readonly Dictionary<string, Func<string, IReadOnlyList<string>>> Formats = new(StringComparer.Ordinal)
    {
        ["dns1123Label"] = Names.IsDns1123Label, ["dns1123Subdomain"] = Names.IsDns1123Subdomain, ["dns1035Label"] = Names.IsDns1035Label,
        ["qualifiedName"] = Names.IsQualifiedName, ["labelValue"] = Names.IsLabelValue,
        ["uuid"] = s => Guid.TryParse(s, out _) ? [] : ["does not match the UUID format"],
        ["date"] = s => Machinery.Structural.TextFormats.Fits("date", s) ? [] : ["does not match the date format"],
        ["datetime"] = s => Machinery.Structural.TextFormats.Fits("date-time", s) ? [] : ["does not match the datetime format"],
        ["uri"] = s => Uri.TryCreate(s, UriKind.Absolute, out _) ? [] : ["does not match the URI format"],
        ["byte"] = s => Convert.TryFromBase64String(s, new byte[s.Length], out _) ? [] : ["invalid base64"],
    };

    public static object? Global(string name, object?[] a) => (name, a) switch
    {
        ("quantity", [string s]) => Quantity.TryParse(s, out Quantity q, out string why) ? q : throw new CelException(why),
        ("isQuantity", [string s]) => Quantity.TryParse(s, out _),
        ("ip", [string s]) => Address(s) ?? throw new CelException($"IP Address \"{s}\" parse error during conversion from string"),
        ("isIP", [string s]) => Address(s) is not null,
        ("ip.isCanonical", [string s]) => Address(s) is { } address ? address.ToString() == s
            : throw new CelException($"IP Address \"{s}\" parse error during conversion from string"),
        ("cidr", [string s]) => Range(s) ?? throw new CelException($"CIDR \"{s}\" parse error during conversion from string"),
        ("isCIDR", [string s]) => Range(s) is not null,
        ("url", [string s]) => Url(s)
            ?? throw new CelException($"URL parse error during conversion from string: parse \"{s}\": invalid URI for request"),
        ("isURL", [string s]) => Url(s) is not null,
        ("format.named", [string s]) => Formats.TryGetValue(s, out var named) ? new CelOptional(true, new NamedFormat(named))
            : CelOptional.None,
        (_, []) when name.StartsWith("format.", StringComparison.Ordinal) && Formats.TryGetValue(name[7..], out var format) =>
            new NamedFormat(format),
        _ => null,
    };

    public static object? Member(string name, object? target, object?[] a) => target switch
    {
        Quantity q => OfQuantity(name, q, a),
        IPAddress ip => a.Length == 0 ? OfAddress(name, ip) : null,
        Cidr range => OfRange(name, range, a),
        Uri url => a.Length == 0 ? OfUrl(name, url) : null,
        _ => null,
    };

    private static object? OfQuantity(string name, Quantity q, object?[] a)
    {
        Quantity? other = a switch { [Quantity x] => x, [long l] => Quantity.FromValue(l, q.Format), _ => null };
        return (name, other) switch
        {
            ("sign", null) => (long)q.Sign,
            ("isInteger", null) => q == Quantity.FromValue(q.Value, q.Format),
            ("asInteger", null) => q == Quantity.FromValue(q.Value, q.Format) ? q.Value
                : throw new CelException("cannot convert value to integer"),
            ("asApproximateFloat", null) => q.ToDouble(),
            ("add", { } x) => q.Add(x),
            ("sub", { } x) => q.Sub(x),
            ("isLessThan", { } x) => q < x,
            ("isGreaterThan", { } x) => q > x,
            ("compareTo", { } x) => (long)Math.Sign(q.CompareTo(x)),
            _ => null,
        };
    }

    private static object? OfAddress(string name, IPAddress ip)
    {
        byte[] bytes = ip.GetAddressBytes();
        bool four = ip.AddressFamily == AddressFamily.InterNetwork;
        bool linkLocal = four ? bytes is [169, 254, ..] : ip.IsIPv6LinkLocal;
        bool multicast = four ? bytes[0] is >= 224 and < 240 : ip.IsIPv6Multicast;
        bool unspecified = ip.Equals(IPAddress.Any) || ip.Equals(IPAddress.IPv6Any);
        return name switch
        {
            "family" => four ? 4L : 6L,
            "isUnspecified" => unspecified,
            "isLoopback" => IPAddress.IsLoopback(ip),
            "isLinkLocalUnicast" => linkLocal,
            "isLinkLocalMulticast" => four ? bytes is [224, 0, 0, _] : multicast && (bytes[1] & 0xf) == 2,
            "isGlobalUnicast" => !unspecified && !IPAddress.IsLoopback(ip) && !linkLocal && !multicast && !ip.Equals(IPAddress.Broadcast),
            _ => null,
        };
    }

    private static object? OfRange(string name, Cidr range, object?[] a) => (name, a) switch
    {
        ("containsIP", [IPAddress ip]) => range.Network.Contains(ip),
        ("containsIP", [string s]) =>
            range.Network.Contains(Address(s) ?? throw new CelException($"IP Address \"{s}\" parse error during conversion from string")),
        ("containsCIDR", [Cidr other]) => Holds(range, other),
        ("containsCIDR", [string s]) => Holds(range,
            Range(s) ?? throw new CelException($"CIDR \"{s}\" parse error during conversion from string")),
        ("ip", []) => range.Address,
        ("masked", []) => new Cidr(range.Network.BaseAddress, range.Network),
        ("prefixLength", []) => (long)range.Network.PrefixLength,
        _ => null,
    };

    private static bool Holds(Cidr range, Cidr other) =>
        other.Network.PrefixLength >= range.Network.PrefixLength && range.Network.Contains(other.Network.BaseAddress);

    private static object? OfUrl(string name, Uri url) => name switch
    {
        "getScheme" => url.IsAbsoluteUri ? url.Scheme : "",
        "getHost" => url.IsAbsoluteUri ? (url.IsDefaultPort ? url.Host : $"{url.Host}:{url.Port}") : "",
        "getHostname" => url.IsAbsoluteUri ? url.Host.Trim('[', ']') : "",
        "getPort" => url.IsAbsoluteUri && !url.IsDefaultPort ? url.Port.ToString(System.Globalization.CultureInfo.InvariantCulture) : "",
        "getEscapedPath" => url.IsAbsoluteUri ? url.AbsolutePath : url.OriginalString.Split('?')[0],
        "getQuery" => new MadeMap(
            [.. (url.IsAbsoluteUri ? url.Query : "").TrimStart('?').Split('&', StringSplitOptions.RemoveEmptyEntries)
                .Select(p => p.Split('=', 2))
            .GroupBy(p => Uri.UnescapeDataString(p[0]))
            .Select(g => KeyValuePair.Create((object)g.Key,
                (object?)g.Select(p => (object?)Uri.UnescapeDataString(p.Length > 1 ? p[1] : "")).ToArray()))]),
        _ => null,
    };

    private static Uri? Url(string text) =>
        Uri.TryCreate(text, text.StartsWith('/') ? UriKind.Relative : UriKind.Absolute, out Uri? url)
            && !text.Contains(' ', StringComparison.Ordinal) ? url : null;

    // Leading zeros and IPv4-mapped IPv6 addresses are refused, because parsers disagree on their meaning.
    private static IPAddress? Address(string text) =>
        IPAddress.TryParse(text, out IPAddress? ip) && !text.Contains('%', StringComparison.Ordinal) && !ip.IsIPv4MappedToIPv6
        && (ip.AddressFamily == AddressFamily.InterNetworkV6 || ip.ToString() == text) ? ip : null;

    private static Cidr? Range(string text)
    {
        string[] parts = text.Split('/');
        if (parts.Length != 2 || Address(parts[0]) is not { } address || !int.TryParse(parts[1], out int length) || length < 0
            || length > address.GetAddressBytes().Length * 8)
        {
            return null;
        }

        byte[] bytes = address.GetAddressBytes();
        for (int i = 0; i < bytes.Length; i++)
        {
            int kept = Math.Clamp(length - (i * 8), 0, 8);
            bytes[i] &= (byte)(0xff << (8 - kept));
        }

        return new Cidr(address, new IPNetwork(new IPAddress(bytes), length));
    }

    private sealed class NamedFormat(Func<string, IReadOnlyList<string>> rule) : ICelReceiver
    {
        public object? Call(string function, IReadOnlyList<object?> arguments) => function == "validate" && arguments is [string text]
            ? rule(text) is { Count: > 0 } faults ? new CelOptional(true, faults.Select(f => (object?)f).ToArray()) : CelOptional.None
            : throw CelException.NoOverload(function, [.. arguments]);
    }
}

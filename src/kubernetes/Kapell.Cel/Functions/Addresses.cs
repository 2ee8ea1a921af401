using System.Globalization;
using System.Net;
using Kapell.Cel.Costs;
using Kapell.Cel.Values;

namespace Kapell.Cel.Functions;

/// <summary>Kubernetes' CEL libraries for IP addresses and CIDRs.</summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/cel/library/ip.go, cidr.go</remarks>
internal static class Addresses
{
    public static IEnumerable<Overload> Overloads() =>
    [
        new("ip(string) ip", a => AddressOf(a[0]), TextCosts.Parse),
        new("isIP(string) bool", a => ParseAddress(a.Text(0)) is not null, TextCosts.Parse),
        new("ip.isCanonical(string) bool", a => Conversions.Text(AddressOf(a[0])) == a.Text(0), TextCosts.ParseAndPrint),
        new(".family(ip) int", a => Bytes(a).Length == 4 ? 4L : 6L),
        new(".isUnspecified(ip) bool", a => IsUnspecified(Bytes(a))),
        new(".isLoopback(ip) bool", a => IPAddress.IsLoopback(AddressOf(a[0]))),
        new(".isLinkLocalUnicast(ip) bool", a => IsLinkLocal(Bytes(a))),
        new(".isLinkLocalMulticast(ip) bool", a => IsLinkLocalMulticast(Bytes(a))),
        new(".isGlobalUnicast(ip) bool", a => IsGlobalUnicast(AddressOf(a[0]), Bytes(a))),
        new("cidr(string) cidr", a => RangeOf(a[0]), TextCosts.Parse),
        new("isCIDR(string) bool", a => ParseRange(a.Text(0)) is not null, TextCosts.Parse),
        new(".containsIP(cidr, string) bool", a => ContainsAddress(a), TextCosts.InRange(masks: false, parses: true)),
        new(".containsIP(cidr, ip) bool", a => ContainsAddress(a), TextCosts.InRange(masks: false, parses: false)),
        new(".containsCIDR(cidr, string) bool", a => ContainsRange(a), TextCosts.InRange(masks: true, parses: true)),
        new(".containsCIDR(cidr, cidr) bool", a => ContainsRange(a), TextCosts.InRange(masks: true, parses: false)),
        new(".ip(cidr) ip", a => RangeOf(a[0]).Address),
        new(".masked(cidr) cidr", a => RangeOf(a[0]) with { Address = RangeOf(a[0]).Network.BaseAddress }),
        new(".prefixLength(cidr) int", a => (long)RangeOf(a[0]).Network.PrefixLength),
    ];

    private static byte[] Bytes(Arguments a) => AddressOf(a[0]).GetAddressBytes();

    private static bool IsUnspecified(byte[] ip) => !ip.AsSpan().ContainsAnyExcept((byte)0);

    private static bool IsLinkLocal(byte[] ip) => ip.Length == 4 ? ip is [169, 254, ..] : ip is [0xfe, >= 0x80 and < 0xc0, ..];

    private static bool IsLinkLocalMulticast(byte[] ip) => ip.Length == 4 ? ip is [224, 0, 0, _] : ip[0] == 0xff && (ip[1] & 0xf) == 2;

    private static bool IsGlobalUnicast(IPAddress address, byte[] ip) => !IsUnspecified(ip) && !IPAddress.IsLoopback(address)
        && !IsLinkLocal(ip) && !address.IsIPv6Multicast && ip is not ([>= 224 and < 240, _, _, _] or [255, 255, 255, 255]);

    private static bool ContainsAddress(Arguments a) => RangeOf(a[0]).Network.Contains(AddressOf(a[1]));

    private static bool ContainsRange(Arguments a)
    {
        (IPNetwork outer, IPNetwork inner) = (RangeOf(a[0]).Network, RangeOf(a[1]).Network);
        return inner.PrefixLength >= outer.PrefixLength && outer.Contains(inner.BaseAddress);
    }

    private static IPAddress AddressOf(object? value) => value as IPAddress ?? ParseAddress((string)value!)
        ?? throw new CelException($"IP Address \"{value}\" parse error during conversion from string");

    private static Cidr RangeOf(object? value) => value as Cidr ?? ParseRange((string)value!)
        ?? throw new CelException($"CIDR \"{value}\" parse error during conversion from string");

    // Zones, leading zeros and IPv4-mapped IPv6 addresses are refused, because parsers disagree on their meaning.
    private static IPAddress? ParseAddress(string text)
    {
        if (!text.All(static c => char.IsAsciiHexDigit(c) || c is '.' or ':') || !IPAddress.TryParse(text, out IPAddress? ip))
        {
            return null;
        }

        string last = text[(text.LastIndexOf(':') + 1)..];
        bool endsInIPv4 = last == text || last.Contains('.');
        return ip.IsIPv4MappedToIPv6 || (endsInIPv4 && last != string.Join('.', ip.GetAddressBytes()[^4..])) ? null : ip;
    }

    private static Cidr? ParseRange(string text)
    {
        if (text.Split('/', 2) is not [string host, string bits] || ParseAddress(host) is not { } address
            || !byte.TryParse(bits, CultureInfo.InvariantCulture, out byte length) || $"{length}" != bits)
        {
            return null;
        }

        byte[] masked = [.. address.GetAddressBytes().Select((b, i) => (byte)(b & (0xff00 >> Math.Clamp(length - (i * 8), 0, 8))))];
        return length > masked.Length * 8 ? null : new Cidr(address, new IPNetwork(new IPAddress(masked), length));
    }
}

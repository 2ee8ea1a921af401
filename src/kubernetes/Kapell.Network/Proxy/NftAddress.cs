using System.Net;
using System.Net.Sockets;
using Kapell.Traffic.Addresses;

namespace Kapell.Network.Proxy;

/// <summary>
/// Formats the addresses of API objects for nft. Another spelling could be a syntax error or a duplicate key, and abort the transaction
/// that holds everybody's rules.
/// </summary>
internal static class NftAddress
{
    /// <returns>The valid addresses, each once.</returns>
    public static string[] All(IEnumerable<string> addresses) => [.. addresses.Select(Of).OfType<string>().Distinct()];

    /// <returns>Null for an invalid address.</returns>
    public static string? Of(string address) => AddressRange.Parse(address) is { } range ? Format(range.BaseAddress) : null;

    /// <returns>Null for an invalid CIDR.</returns>
    public static string? OfRange(string cidr) =>
        AddressRange.Parse(cidr) is { } range ? $"{Format(range.BaseAddress)}/{range.PrefixLength}" : null;

    private static string Format(IPAddress address)
    {
        // .NET ends some IPv6 addresses with a dotted quad, such as those of ISATAP.
        string text = address.ToString();
        bool isMixed = address.AddressFamily == AddressFamily.InterNetworkV6 && text.Contains('.', StringComparison.Ordinal);
        return isMixed ? string.Join(':', address.GetAddressBytes().Chunk(2).Select(static pair => Convert.ToHexStringLower(pair))) : text;
    }
}

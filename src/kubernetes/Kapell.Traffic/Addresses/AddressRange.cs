using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace Kapell.Traffic.Addresses;

/// <summary>Parses the address ranges of allow and deny lists.</summary>
internal static class AddressRange
{
    /// <summary>
    /// Parses a CIDR or one address, and clears the host bits. Returns null for anything else, also for the short and octal forms of IPv4
    /// (<c>10.1</c>, <c>010.0.0.1</c>), which programs read differently.
    /// </summary>
    public static IPNetwork? Parse(string text)
    {
        string[] parts = text.Trim().Split('/');
        if (parts.Length > 2 || parts[0].AsSpan().ContainsAny('%', '[') || !IPAddress.TryParse(parts[0], out IPAddress? address)
            || address.IsIPv4MappedToIPv6 || (address.AddressFamily == AddressFamily.InterNetwork && address.ToString() != parts[0]))
        {
            return null;
        }

        byte[] bytes = address.GetAddressBytes();
        int length = bytes.Length * 8;
        if (parts.Length == 2
            && (!int.TryParse(parts[1], NumberStyles.None, CultureInfo.InvariantCulture, out length) || length > bytes.Length * 8))
        {
            return null;
        }

        byte[] masked = [.. bytes.Select((b, i) => (byte)(b & (0xFF00 >> Math.Clamp(length - (i * 8), 0, 8))))];
        return new IPNetwork(new IPAddress(masked), length);
    }
}

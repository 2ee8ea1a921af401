namespace Kapell.Cluster.Objects;

/// <summary>
/// Reads the lists in which addresses and CIDRs are kept: one item of each IP family, with a comma between, the primary family first.
/// </summary>
internal static class DualStack
{
    public static string[] Items(string list) => list.Split(',', StringSplitOptions.RemoveEmptyEntries);

    public static string Primary(string list) => list.Split(',')[0];

    /// <summary>True if an address or CIDR is IPv6, or a list has such an item.</summary>
    public static bool HasIpv6(string text) => text.Contains(':', StringComparison.Ordinal);

    public static string FamilyOf(string item) => HasIpv6(item) ? "IPv6" : "IPv4";

    /// <summary>The families of a list in its order, such as "IPv4,IPv6". An empty list is IPv4.</summary>
    public static string Families(string list) => Map(list, FamilyOf);

    /// <returns>The item of the same family as <paramref name="like"/>; null if the list has none.</returns>
    public static string? Find(string list, string like) => Array.Find(Items(list), item => HasIpv6(item) == HasIpv6(like));

    /// <summary>Converts each item. An empty list is converted as one empty item, which counts as IPv4.</summary>
    public static string Map(string list, Func<string, string> convert) => string.Join(',', list.Split(',').Select(convert));

    /// <summary>The primary address with a port, as in a URL.</summary>
    public static string WithPort(string addresses, long port) =>
        Primary(addresses) is var address && HasIpv6(address) ? $"[{address}]:{port}" : $"{address}:{port}";
}

using System.Net;
using System.Net.Sockets;

namespace Kapell.Network.Proxy;

/// <summary>An IP address family, with its names in nftables and in the Kubernetes API.</summary>
internal sealed record IpFamily(string Table, string AddressType, string ApiName)
{
    public static readonly IpFamily V4 = new("ip", "ipv4_addr", "IPv4");
    public static readonly IpFamily V6 = new("ip6", "ipv6_addr", "IPv6");

    /// <summary>
    /// Returns the families for which the kernel accepts a probe chain. The kernels of WSL2 and some single-board computers lack <c>fib</c>
    /// for IPv6, and one refused rule would abort the whole transaction, including the IPv4 rules.
    /// </summary>
    /// <param name="ruleset">The ruleset to probe.</param>
    /// <param name="hasIpv6">False if IPv6 is disabled on the machine.</param>
    /// <param name="chain">The body of the probe chain, in nft syntax.</param>
    /// <param name="cancellation">Cancels the probe.</param>
    public static async Task<IReadOnlyList<IpFamily>> UsableAsync(IRuleset ruleset, bool hasIpv6, string chain,
        CancellationToken cancellation) =>
        hasIpv6 && await ruleset.IsAcceptedAsync($"table ip6 kapell-probe {{ chain a {{ {chain} }}; }}\n", cancellation) ? [V4, V6] : [V4];

    public static IpFamily Of(string address) => address.Contains(':', StringComparison.Ordinal) ? V6 : V4;

    public static IpFamily Of(IPAddress address) => address.AddressFamily == AddressFamily.InterNetworkV6 ? V6 : V4;

    public static IpFamily Of(IPNetwork range) => Of(range.BaseAddress);

    /// <summary>The program that manages this family's iptables rules.</summary>
    public string Iptables => Table + "tables";

    /// <summary>Formats an address and port as a DNAT target.</summary>
    public string Target(string address, int port) => this == V6 ? $"[{address}]:{port}" : $"{address}:{port}";
}

namespace Kapell.Network.Routes;

/// <summary>Computes the commands that create or repair the VXLAN device. Pure.</summary>
internal static class TunnelDevice
{
    /// <summary>The overhead of VXLAN over IPv4 and over IPv6.</summary>
    public const int HeaderBytes = 50, Ipv6HeaderBytes = 70;

    /// <summary>The smallest MTU with which a device has IPv6 (RFC 8200).</summary>
    public const int Ipv6MtuMin = 1280;

    private const int MtuOfEthernet = 1500;

    /// <summary>True if the device is Kapell's. A device of the same name that another program created must not be changed.</summary>
    public static bool IsOurs(Link link, RouteOptions options) =>
        link.Vxlan is { } vxlan && (link.Mac.StartsWith(PodNode.MacPrefix, StringComparison.Ordinal)
            || (vxlan.Id == options.VxlanId && vxlan.Port == options.VxlanPort));

    /// <returns>Commands for <c>ip -batch</c>; empty if the device needs no change.</returns>
    /// <exception cref="Proxy.RulesetException">The device cannot be made.</exception>
    public static IReadOnlyList<string> Commands(RouteOptions options, PodNode own, IReadOnlyList<Link> links)
    {
        string name = options.Device, local = own.Address.ToString();
        Link under = links.FirstOrDefault(l => l.Name != name && l.Addresses.Any(a => a.Address == local))
            ?? throw new Proxy.RulesetException(
                $"no device of this machine has the address {local} of node {own.Name}; next: start the kubelet with --node-ip and an "
                    + $"address of this machine");
        Link? link = links.FirstOrDefault(l => l.Name == name);
        if (link is not null && !IsOurs(link, options))
        {
            throw new Proxy.RulesetException(
                $"the device {name} belongs to another program; next: choose another name with --device, or remove it: ip link delete "
                    + $"{name}");
        }

        bool isV4 = options.Family == Proxy.IpFamily.V4;
        int mtu = (under.IsLoopback ? MtuOfEthernet : under.Mtu) - (isV4 ? HeaderBytes : Ipv6HeaderBytes);
        if (!isV4 && mtu < Ipv6MtuMin)
        {
            throw new Proxy.RulesetException($"the MTU of {under.Name} is {under.Mtu}, and a tunnel for IPv6 needs "
                + $"{Ipv6MtuMin + Ipv6HeaderBytes}; next: raise it, or choose another interface's address with --node-ip");
        }

        List<string> commands = [];
        VxlanSettings wanted = new(options.VxlanId, options.VxlanPort, local, Learns: false);
        if (link is not null && (link.Vxlan != wanted || link.Mac != own.Mac))
        {
            commands.Add($"link delete {name}");
            link = null;
        }

        if (link is null)
        {
            // No outer UDP checksum, as RFC 7348 recommends: NICs can then offload segmentation. IPv6 requires the checksum.
            commands.Add($"link add name {name} address {own.Mac} type vxlan id {wanted.Id} dstport {wanted.Port} local {local} nolearning"
                + (isV4 ? " noudpcsum" : ""));
        }

        if (link?.Mtu != mtu)
        {
            commands.Add($"link set dev {name} mtu {mtu}");
        }

        (string, int) address = (own.Gateway.ToString(), isV4 ? 32 : 128);
        commands.AddRange((link?.Addresses ?? []).Where(a => a != address)
            .Select(a => $"address del {a.Address}/{a.PrefixLength} dev {name}"));
        if (link?.Addresses.Contains(address) != true)
        {
            commands.Add($"address add {own.Gateway}/{address.Item2} dev {name}{(isV4 ? "" : " nodad")}");
        }

        if (link?.IsUp != true)
        {
            commands.Add($"link set dev {name} up");
        }

        return commands;
    }
}

namespace Kapell.Network.Routes;

/// <summary>Computes the commands that create or repair the VXLAN device. Pure.</summary>
internal static class TunnelDevice
{
    private const int HeaderBytes = 50; // VXLAN encapsulation overhead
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

        List<string> commands = [];
        VxlanSettings wanted = new(options.VxlanId, options.VxlanPort, local, Learns: false);
        if (link is not null && (link.Vxlan != wanted || link.Mac != own.Mac))
        {
            commands.Add($"link delete {name}");
            link = null;
        }

        if (link is null)
        {
            // No outer UDP checksum, as RFC 7348 recommends: NICs can then offload segmentation.
            commands.Add($"link add name {name} address {own.Mac} type vxlan id {wanted.Id} dstport {wanted.Port} local {local} nolearning "
                + $"noudpcsum");
        }

        int mtu = (under.IsLoopback ? MtuOfEthernet : under.Mtu) - HeaderBytes;
        if (link?.Mtu != mtu)
        {
            commands.Add($"link set dev {name} mtu {mtu}");
        }

        (string, int) address = (own.Gateway.ToString(), 32);
        commands.AddRange((link?.Addresses ?? []).Where(a => a != address)
            .Select(a => $"address del {a.Address}/{a.PrefixLength} dev {name}"));
        if (link?.Addresses.Contains(address) != true)
        {
            commands.Add($"address add {own.Gateway}/32 dev {name}");
        }

        if (link?.IsUp != true)
        {
            commands.Add($"link set dev {name} up");
        }

        return commands;
    }
}

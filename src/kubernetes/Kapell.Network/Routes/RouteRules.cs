using System.Text;
using Kapell.Network.Proxy;

namespace Kapell.Network.Routes;

/// <summary>Generates the nftables rules for the VXLAN tunnel and for masquerading. Pure.</summary>
internal static class RouteRules
{
    /// <summary>Returns the nft script that replaces the whole table.</summary>
    public static string Write(RouteOptions options, RoutePlan plan)
    {
        PodNode own = plan.Own!;
        (string ip, bool isV4) = (options.Family.Table, options.Family == IpFamily.V4);
        StringBuilder text = new($"add table {ip} {options.Table}\ndelete table {ip} {options.Table}\ntable {ip} {options.Table} {{\n");
        if (plan.Others.Count > 0)
        {
            // Drop VXLAN packets with this VNI unless a node sent them: the sender could spoof any pod. The VNI begins 4 bytes after the
            // UDP header, at bit 96.
            text.Append($"set nodes {{ type {options.Family.AddressType}; elements = {{ "
                + $"{string.Join(", ", plan.Others.Select(static o => o.Address.ToString()).Distinct())} }} }}\n")
                .Append($"chain input {{\ntype filter hook input priority filter; policy accept;\n")
                .Append($"udp dport {options.VxlanPort} @th,96,24 {options.VxlanId} {ip} saddr != @nodes drop\n}}\n");
        }

        if (plan.Others.Count > 0 && isV4)
        {
            // The device has route_localnet on, so that localhost:NODEPORT reaches pods on other nodes. Drop packets that are addressed
            // to 127.0.0.0/8 directly; replies get that address only later, from NAT.
            text.Append($"chain loopback {{\ntype filter hook prerouting priority -350; policy accept;\niifname \"{options.Device}\" ip "
                + $"daddr 127.0.0.0/8 drop\n}}\n");
        }

        // Priority 101 runs after the service proxy (100), which clears its masquerade mark. With the mark still set, the outer VXLAN
        // packet would be masqueraded too, and some kernels then corrupt its checksum.
        text.Append("chain postrouting {\ntype nat hook postrouting priority 101; policy accept;\n")
            .Append($"oifname {{ \"lo\", \"{options.Bridge}\" }} return\n");
        if (plan.Others.Count > 0)
        {
            // Masquerade between node and pod addresses: replies would otherwise take an asymmetric route, which some hosts drop.
            text.Append($"oifname \"{options.Device}\" {ip} saddr != {options.ClusterRange} masquerade fully-random\n")
                .Append($"{ip} saddr {own.Range} {ip} daddr @nodes masquerade fully-random\n");
        }

        if (options.Masquerade)
        {
            string multicast = isV4 ? "224.0.0.0/4" : "ff00::/8";
            text.Append($"{ip} saddr {own.Range} {ip} daddr != {{ {options.ClusterRange}, {multicast} }} masquerade fully-random\n");
        }

        return text.Append("}\n}\n").ToString();
    }
}

using System.Net;
using System.Net.NetworkInformation;
using Kapell.Network.Proxy;
using Kapell.Storage;

namespace Kapell.Network.Routes;

/// <summary>Checks that the machine forwards the packets of an IP family.</summary>
internal static class ForwardingCheck
{
    public static async Task<string?> FaultAsync(IpFamily family, CancellationToken cancellation)
    {
        string sysctl = family == IpFamily.V6 ? "net.ipv6.conf.all.forwarding" : "net.ipv4.ip_forward";
        return (await File.ReadAllTextAsync("/proc/sys/" + sysctl.Replace('.', '/'), cancellation)).Trim() != "0" ? null
            : $"IP forwarding is off on this machine, so its pods and other machines do not reach each other; next: sysctl -w {sysctl}=1";
    }

    /// <summary>IPv4 also has a switch for each interface, which network managers set. It may be meant, and is only named.</summary>
    /// <param name="own">The node's address.</param>
    /// <param name="devices">The pods' bridge and tunnel.</param>
    public static string? FaultOfInterfaces(IPAddress own, string[] devices)
    {
        static string SwitchOf(string device) => $"net/ipv4/conf/{device}/forwarding";
        static bool IsOff(string device) => OptionalFile.ReadLines("/proc/sys/" + SwitchOf(device)).FirstOrDefault() == "0";

        IEnumerable<string> cards = NetworkInterface.GetAllNetworkInterfaces()
            .Where(card => card.GetIPProperties().UnicastAddresses.Any(unicast => unicast.Address.Equals(own)))
            .Select(static card => card.Name);
        return IsOff("all") || devices.Concat(cards).FirstOrDefault(IsOff) is not { } off ? null
            : $"IP forwarding is off on {off}, so packets that arrive there reach no pod; next: sysctl -w {SwitchOf(off)}=1";
    }
}

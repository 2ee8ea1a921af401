using Kapell.Network.Proxy;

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
}

namespace Kapell.Network.Routes;

/// <summary>Checks that IPv4 forwarding (<c>net.ipv4.ip_forward</c>) is enabled.</summary>
internal static class ForwardingCheck
{
    public static async Task<string?> FaultAsync(CancellationToken cancellation) =>
        (await File.ReadAllTextAsync("/proc/sys/net/ipv4/ip_forward", cancellation)).Trim() != "0" ? null
            : "IP forwarding is off on this machine, so its pods and other machines do not reach each other; next: sysctl -w "
                + "net.ipv4.ip_forward=1";
}

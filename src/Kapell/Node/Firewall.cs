using System.Net;
using Kapell.Cluster.DataFolder;
using Kapell.Network.Firewalls;
using Kapell.Network.Proxy;

namespace Kapell.Cli.Node;

/// <summary>
/// Adds rules that let pod traffic through the machine's other firewalls. The component <c>routes</c> restores them when a firewall is
/// reloaded.
/// </summary>
internal static class Firewall
{
    private const int VxlanPort = 8472;

    /// <param name="mend">False to only check, without changing rules.</param>
    /// <returns>The problems that still block pod traffic, each with the next step.</returns>
    public static async Task<IReadOnlyList<string>> OpenAsync(ClusterLayout layout, string podRange, bool mend, CancellationToken stopping)
    {
        try
        {
            return (await FirewallAccess.OpenAsync(Pods(layout, podRange), mend, stopping)).Faults;
        }
        catch (RulesetException e)
        {
            return [e.Message];
        }
    }

    /// <summary>Removes the rules of a cluster that is down.</summary>
    public static Task CloseAsync(ClusterLayout layout, CancellationToken stopping) =>
        FirewallAccess.CloseAsync(Pods(layout, "0.0.0.0/32"), stopping);

    private static PodDevices Pods(ClusterLayout layout, string podRange) =>
        new(layout.Bridge, layout.Tunnel, VxlanPort, IPNetwork.Parse(podRange));
}

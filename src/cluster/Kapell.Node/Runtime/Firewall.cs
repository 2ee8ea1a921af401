using System.Net;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Network.Firewalls;
using Kapell.Network.Proxy;

namespace Kapell.Node.Runtime;

/// <summary>
/// Adds rules that let pod traffic through the machine's other firewalls. The component <c>routes</c> restores them when a firewall is
/// reloaded.
/// </summary>
internal static class Firewall
{
    private const int VxlanPort = 8472;

    /// <param name="mend">False to only check, without changing rules.</param>
    /// <returns>The problems that still block pod traffic, each with the next step.</returns>
    public static async Task<List<Exception>> OpenAsync(ClusterLayout layout, string podRange, bool mend, CancellationToken stopping)
    {
        List<Exception> faults = [];
        foreach (string range in DualStack.Items(podRange))
        {
            try
            {
                faults.AddRange((await FirewallAccess.OpenAsync(Pods(layout, range), mend, stopping)).Faults);
            }
            catch (RulesetException e)
            {
                faults.Add(e);
            }
        }

        return faults;
    }

    /// <summary>Removes the rules of a cluster that is down.</summary>
    public static async Task CloseAsync(ClusterLayout layout, CancellationToken stopping)
    {
        await FirewallAccess.CloseAsync(Pods(layout, "0.0.0.0/32"), stopping);
        await FirewallAccess.CloseAsync(Pods(layout, "::/128"), stopping);
    }

    private static PodDevices Pods(ClusterLayout layout, string podRange) =>
        new(layout.Bridge, PodDevices.TunnelOf(layout.Tunnel, IpFamily.Of(podRange)), VxlanPort, IPNetwork.Parse(podRange));
}

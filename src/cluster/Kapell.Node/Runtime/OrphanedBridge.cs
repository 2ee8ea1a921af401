using System.Net;
using System.Net.NetworkInformation;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>
/// Removes the orphaned bridge of a cluster that ended without <c>kapell down</c>, whose folder may be deleted. The bridge would block its
/// CIDR for every other cluster.
/// </summary>
internal static class OrphanedBridge
{
    /// <returns>False if the bridge is in use: a pod is attached, or a process such as a DNS server listens on its address.</returns>
    public static async Task<bool> TryRemoveAsync(string name, IPAddress address, CancellationToken stopping)
    {
        IPGlobalProperties machine = IPGlobalProperties.GetIPGlobalProperties();
        if (machine.GetActiveUdpListeners().Concat(machine.GetActiveTcpListeners()).Any(l => l.Address.Equals(address)))
        {
            return false;
        }

        ProcessResult ports = await HostProcess.RunAsync("ip", ["-oneline", "link", "show", "master", name], stopping);
        return ports is { ExitCode: 0, Output: "" } && (await HostProcess.RunAsync("ip", ["link", "delete", name], stopping)).ExitCode == 0;
    }
}

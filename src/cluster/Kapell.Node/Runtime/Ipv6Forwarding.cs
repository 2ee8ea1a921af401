using System.Runtime.Versioning;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Network.Proxy;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>Prepares the kernel for pods with IPv6 addresses.</summary>
/// <param name="root">The folder of the network's sysctls.</param>
internal sealed class Ipv6Forwarding(string root)
{
    public static Ipv6Forwarding OfMachine => new("/proc/sys/net");

    private string Devices => Path.Combine(root, "ipv6/conf");

    /// <exception cref="UpException">The kernel cannot serve services or enforce network policies for IPv6.</exception>
    [SupportedOSPlatform("linux")]
    public async Task CheckAsync(CancellationToken stopping)
    {
        if (!Directory.Exists(Devices) || Read("default", "disable_ipv6") != "0")
        {
            throw new UpException("the cluster has IPv6, which is switched off on this machine",
                "sysctl -w net.ipv6.conf.all.disable_ipv6=0; and boot without ipv6.disable=1");
        }

        if (!(await IpFamily.UsableAsync(new NftProgram(), hasIpv6: true, NftScript.Probe, stopping)).Contains(IpFamily.V6))
        {
            throw new UpException("the cluster has IPv6, for which this kernel lacks packet rules: services and network policies need them",
                "boot a kernel with CONFIG_NF_TABLES_IPV6 and CONFIG_NFT_FIB_IPV6");
        }
    }

    /// <summary>Turns forwarding on. Call it before the pods' bridge is up.</summary>
    public void Enable(string bridge)
    {
        // A router ignores router advertisements and drops the routes from them, unless accept_ra is 2. The devices of containers stay
        // at 1: a container must not become the machine's router.
        foreach (string device in Directory.GetDirectories(Devices).Select(static d => Path.GetFileName(d))
            .Where(static d => d is not ("all" or "default" or "lo") && !HostFacts.IsOfContainers(d)))
        {
            if (Read(device, "accept_ra") == "1" && Read(device, "forwarding") == "0")
            {
                Write(device, "accept_ra", "2");
            }
        }

        Write(bridge, "accept_ra", "0");
        Write(bridge, "accept_dad", "0"); // the bridge finds no pod while its link-local address is tentative
        Write("all", "forwarding", "1");
    }

    private string Read(string device, string name) => File.ReadAllText(Path.Combine(Devices, device, name)).Trim();

    private void Write(string device, string name, string value) => UnsyncedFile.WriteText(Path.Combine(Devices, device, name), value);
}

using Kapell.Base;
using Kapell.Component.Settings;

namespace Kapell.Network.Proxy;

/// <summary>The flags of kube-proxy that have no effect here or are refused, each with the reason.</summary>
internal static class UnusedProxyFlags
{
    private const string NoIpvs = "it belongs to the mode ipvs, and the mode is nftables";
    private const string NoMachineId = "the proxy does not identify the machine";

    public static void Add(FlagSet flags)
    {
        flags.Group("Upstream's flags that do not act here");
        flags.NoEffect("bind-address", "0.0.0.0", "rules are written for both IP families, so the node's primary address is not needed");
        flags.NoEffect("boot-id-file", "/proc/sys/kernel/random/boot_id", NoMachineId);
        flags.NoEffect("machine-id-file", "/etc/machine-id,/var/lib/dbus/machine-id", NoMachineId);
        flags.NoEffect("config-sync-period", TimeSpan.FromMinutes(15), "caches follow their watches and are not replayed");
        flags.Refused("detect-local-mode", "ClusterCIDR", "traffic of pods is recognized only by its source; give --cluster-cidr");
        flags.NoEffect("iptables-sync-period", TimeSpan.FromSeconds(30), "the rules are checked whenever another program changes nftables");
        flags.NoEffect("iptables-min-sync-period", TimeSpan.FromSeconds(1),
            "only what changed is written, and changes that arrive during a write go into the next one together");
        flags.NoEffect("ipvs-exclude-cidrs", Array.Empty<string>(), NoIpvs);
        flags.NoEffect("ipvs-min-sync-period", TimeSpan.FromSeconds(1), NoIpvs);
        flags.NoEffect("ipvs-sync-period", TimeSpan.FromSeconds(30), NoIpvs);
        flags.NoEffect("ipvs-scheduler", "", NoIpvs);
        flags.NoEffect("ipvs-strict-arp", false, NoIpvs);
        flags.NoEffect("ipvs-tcp-timeout", TimeSpan.Zero, NoIpvs);
        flags.NoEffect("ipvs-tcpfin-timeout", TimeSpan.Zero, NoIpvs);
        flags.NoEffect("ipvs-udp-timeout", TimeSpan.Zero, NoIpvs);
        flags.NoEffect("profiling", false, CommonFlags.NoProfiler);
    }
}

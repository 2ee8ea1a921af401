using Kapell.Component.Logging;
using Kapell.Component.Settings;

namespace Kapell.Network.Proxy;

/// <summary>The fields of a KubeProxyConfiguration, and the flag that each sets.</summary>
internal static class ProxySettingsFile
{
    public const string Group = "kubeproxy.config.k8s.io";

    /// <summary>Maps fields to flags. The <c>iptables</c> fields apply too, because iptables is kube-proxy's default mode.</summary>
    private static readonly Dictionary<string, string> Fields = new(LoggingFlags.Fields)
    {
        ["clientConnection.kubeconfig"] = "kubeconfig",
        ["clientConnection.qps"] = "kube-api-qps",
        ["clientConnection.burst"] = "kube-api-burst",
        ["clientConnection.contentType"] = "kube-api-content-type",
        ["hostnameOverride"] = "hostname-override",
        ["mode"] = "proxy-mode",
        ["clusterCIDR"] = "cluster-cidr",
        ["nodePortAddresses"] = "nodeport-addresses",
        ["bindAddress"] = "bind-address",
        ["bindAddressHardFail"] = "bind-address-hard-fail",
        ["healthzBindAddress"] = "healthz-bind-address",
        ["metricsBindAddress"] = "metrics-bind-address",
        ["detectLocalMode"] = "detect-local-mode",
        ["detectLocal.bridgeInterface"] = "pod-bridge-interface",
        ["detectLocal.interfaceNamePrefix"] = "pod-interface-name-prefix",
        ["oomScoreAdj"] = "oom-score-adj",
        ["configSyncPeriod"] = "config-sync-period",
        ["enableProfiling"] = "profiling",
        ["featureGates"] = "feature-gates",
        ["showHiddenMetricsForVersion"] = "show-hidden-metrics-for-version",
        ["conntrack.maxPerCore"] = "conntrack-max-per-core",
        ["conntrack.min"] = "conntrack-min",
        ["conntrack.tcpBeLiberal"] = "conntrack-tcp-be-liberal",
        ["conntrack.tcpEstablishedTimeout"] = "conntrack-tcp-timeout-established",
        ["conntrack.tcpCloseWaitTimeout"] = "conntrack-tcp-timeout-close-wait",
        ["conntrack.udpTimeout"] = "conntrack-udp-timeout",
        ["conntrack.udpStreamTimeout"] = "conntrack-udp-timeout-stream",
        ["nftables.masqueradeAll"] = "masquerade-all",
        ["nftables.masqueradeBit"] = "iptables-masquerade-bit",
        ["nftables.syncPeriod"] = "iptables-sync-period",
        ["nftables.minSyncPeriod"] = "iptables-min-sync-period",
        ["iptables.masqueradeAll"] = "masquerade-all",
        ["iptables.masqueradeBit"] = "iptables-masquerade-bit",
        ["iptables.localhostNodePorts"] = "iptables-localhost-nodeports",
        ["iptables.syncPeriod"] = "iptables-sync-period",
        ["iptables.minSyncPeriod"] = "iptables-min-sync-period",
        ["ipvs.excludeCIDRs"] = "ipvs-exclude-cidrs",
        ["ipvs.syncPeriod"] = "ipvs-sync-period",
        ["ipvs.minSyncPeriod"] = "ipvs-min-sync-period",
        ["ipvs.scheduler"] = "ipvs-scheduler",
        ["ipvs.strictARP"] = "ipvs-strict-arp",
        ["ipvs.tcpTimeout"] = "ipvs-tcp-timeout",
        ["ipvs.tcpFinTimeout"] = "ipvs-tcpfin-timeout",
        ["ipvs.udpTimeout"] = "ipvs-udp-timeout",
    };

    /// <summary>Fields without effect and without a flag: Windows settings, fields that kube-proxy ignores too, and newer fields.</summary>
    private static readonly string[] Idle =
    [
        "winkernel.networkName", "winkernel.sourceVip", "winkernel.enableDSR", "winkernel.rootHnsEndpointName",
        "winkernel.forwardHealthCheckVip", "windowsRunAsService", "portRange", "clientConnection.acceptContentTypes",
        LoggingFlags.FlushField, "iptables.*", "ipvs.*", "nftables.*", "winkernel.*", "conntrack.*", "clientConnection.*", "logging.*",
    ];

    public static SettingsFile Format { get; } =
        new(Group + "/v1alpha1", "KubeProxyConfiguration", Fields, Idle.ToDictionary(static f => f, static _ => "*"))
        {
            ZeroCounts = ["conntrack.maxPerCore", "conntrack.min", "iptables.masqueradeBit", "nftables.masqueradeBit", "oomScoreAdj"],
        };
}

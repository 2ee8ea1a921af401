namespace Kapell.Kubelet.Flags;

/// <summary>Upstream's flags and fields that have no effect here or are refused, each with its reason.</summary>
internal static class UnusedSettings
{
    public static void Declare(SettingTable table)
    {
        table.Flags.Group("Accepted without effect");
        table.NoEffect(
            "application-metrics-count-limit container-hints containerd containerd-namespace enable-load-reader? "
            + "event-storage-age-limit event-storage-event-limit global-housekeeping-interval housekeeping-interval log-cadvisor-usage? "
            + "storage-driver-buffer-duration storage-driver-db storage-driver-host storage-driver-password storage-driver-secure? "
            + "storage-driver-table storage-driver-user",
            "there is no cAdvisor; usage is read from the kernel when it is asked for");
        table.NoEffect("boot-id-file machine-id-file", "the ids are read from /proc and /etc/machine-id");
        table.NoEffect("contention-profiling?/enableContentionProfiling /enableProfilingHandler /enableDebugFlagsHandler",
            "Go's profiler and its /debug paths do not exist here");
        table.NoEffect("/enableSystemLogHandler /enableSystemLogQuery", "the machine's own logs are not served");
        table.NoEffect("event-qps/eventRecordQPS event-burst/eventBurst", "events are limited for each object, and sent one at a time");
        table.NoEffect("registry-qps/registryPullQPS registry-burst/registryBurst", "pulls are limited by --max-parallel-image-pulls");
        table.NoEffect("kube-api-content-type/contentType", "the kubelet talks JSON");
        table.NoEffect("/featureGates", "the features are fixed: docs/kubernetes/nodes.md lists what is missing");
        table.NoEffect("file-check-frequency/fileCheckFrequency", "static pods are read every second");
        table.NoEffect("http-check-frequency/httpCheckFrequency manifest-url-header/staticPodURLHeader", "no pods are read from a URL");
        table.NoEffect("hairpin-mode/hairpinMode pod-cidr/podCIDR", "the runtime's CNI configuration sets up the network of pods");
        table.NoEffect("make-iptables-util-chains?/makeIPTablesUtilChains /iptablesMasqueradeBit /iptablesDropBit",
            "the kubelet writes no firewall rules");
        table.NoEffect("kernel-memcg-notification?/kernelMemcgNotification", "free memory is polled every two seconds");
        table.NoEffect("kubelet-cgroups/kubeletCgroups runtime-cgroups system-cgroups/systemCgroups",
            "processes stay in the cgroup that their service manager chose");
        table.NoEffect("max-open-files/maxOpenFiles", "the process raises its limit to the hard one");
        table.NoEffect("experimental-mounter-path", "file systems are mounted with the machine's mount");
        table.NoEffect("volume-plugin-dir/volumePluginDir", "there are no FlexVolume drivers, only CSI");
        table.NoEffect("volume-stats-agg-period/volumeStatsAggPeriod", "volumes are measured when their usage is asked for");
        table.NoEffect("/configMapAndSecretChangeDetectionStrategy", "config maps and secrets of volumes are read again every 30s");
        table.NoEffect("/containerLogMaxWorkers", "logs are rotated one after another");
        table.NoEffect("/showHiddenMetricsForVersion", "no metrics are hidden");
        table.NoEffect("/memoryThrottlingFactor /memoryReservationPolicy", "memory.high, memory.low and memory.min are never set");
        table.NoEffect("qos-reserved/qosReserved", "upstream needs an alpha feature gate for it, and that feature is missing");
        table.NoEffect("/preloadedImagesVerificationAllowlist", "every pod may use a preloaded image");
        table.NoEffect("/tlsCurvePreferences", "the system's TLS library chooses the curves");
        table.NoEffect("/logging.flushFrequency /logging.options.json.infoBufferSize /logging.options.text.infoBufferSize",
            "each line of the log is written at once");
        table.NoEffect("/logging.vmodule", "its patterns name upstream's source files");

        table.Flags.Group("Refused");

        table.Refused("cgroups-per-qos?/cgroupsPerQOS", "every pod gets a cgroup below that of its class", "true", "1", "t");
        table.Refused("cpu-cfs-quota-period/cpuCFSQuotaPeriod", "another period is an alpha feature upstream, and missing here", "100ms");
        table.Refused("enable-controller-attach-detach?/enableControllerAttachDetach",
            "only the controller manager attaches volumes", "true", "1", "t");
        table.Refused("exit-on-lock-contention?", "the kubelet does not watch its lock file; stop it with a signal", "false", "0", "f");
        table.Refused("manifest-url/staticPodURL", "static pods come only from --pod-manifest-path");
        table.Refused("runonce?/runOnce", "upstream has removed this mode too", "false", "0", "f");
        table.Refused("/memorySwap.swapBehavior", "containers get no share of the swap", "NoSwap");
        table.Refused("/defaultPodSysctls", "a pod gets only the sysctls that it names");
    }
}

using System.Globalization;
using Kapell.Base;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using static Kapell.Kubelet.Flags.FlagText;

namespace Kapell.Kubelet.Flags;

/// <summary>The flags for running pods: static pods, DNS, logs, image pulls and graceful node shutdown.</summary>
internal sealed class PodFlags
{
    private readonly FlagSet _flags;
    private readonly FlagValue<string> _manifests, _logs, _domain, _resolv, _logSize, _infra, _providers, _providerFolder, _auth,
        _localPath;
    private readonly FlagValue<IReadOnlyList<string>> _dns, _sysctls, _byPriority, _pathMap, _reservedPorts;
    private readonly FlagValue<int> _maxPods, _perCore, _logFiles, _parallel;
    private readonly FlagValue<string> _verification;
    private readonly FlagValue<long> _pids, _ids;
    private readonly FlagValue<bool> _seccomp, _serial;
    private readonly FlagValue<TimeSpan> _sync, _logsEvery, _backOff, _shutdown, _shutdownCritical;

    public PodFlags(SettingTable table)
    {
        _flags = table.Flags;
        _flags.Group("Pods");
        _manifests = table.String("pod-manifest-path", "staticPodPath", "", "A static pod as a JSON or YAML file, or a folder of them.",
            FieldForm.Path);
        _maxPods = table.Int("max-pods", "maxPods", 110, "How many pods may run here.");
        _perCore = table.Int("pods-per-core", "podsPerCore", 0, "Lowers --max-pods to so many pods for each CPU; 0: no such limit.");
        _pids = table.Long("pod-max-pids", "podPidsLimit", -1,
            "How many processes and threads a pod may have; -1: as many as the machine.");
        _ids = table.Long("user-namespace-ids-per-pod", "userNamespaces.idsPerPod", UserNamespaces.Unit,
            "How many user and group IDs a pod with hostUsers: false has; a multiple of 65536.", FieldForm.Optional);
        _dns = table.List("cluster-dns", "clusterDNS", [], "DNS servers of pods with dnsPolicy ClusterFirst.");
        _domain = table.String("cluster-domain", "clusterDomain", "cluster.local", "The cluster's DNS domain.");
        _resolv = table.String("resolv-conf", "resolvConf", "/etc/resolv.conf", "The host's resolver settings.", FieldForm.Optional);
        _seccomp = table.Bool("seccomp-default", "seccompDefault", false,
            "Containers without a seccomp profile get the runtime's default one.");
        _sysctls = table.List("allowed-unsafe-sysctls", "allowedUnsafeSysctls", [],
            "Unsafe sysctls (or patterns ending in *) that pods may set.");
        _sync = table.Duration("sync-frequency", "syncFrequency", TimeSpan.FromMinutes(1),
            "How often an unchanged pod is synced with the runtime.");
        _backOff = table.Duration("max-container-restart-period", "crashLoopBackOff.maxContainerRestartPeriod", TimeSpan.FromMinutes(5),
            "The longest back-off before a container restarts, from 1s to 5m.");
        _logs = table.String("pod-logs-dir", "podLogsDir", "",
            "Folder for container logs; default /var/log/pods, or pod-logs under another root-dir.", FieldForm.Path);
        _logSize = table.String("container-log-max-size", "containerLogMaxSize", "10Mi", "A log is rotated at this size.");
        _logFiles = table.Int("container-log-max-files", "containerLogMaxFiles", 5, "How many log files a container may have.");
        _logsEvery = table.Duration("container-log-monitor-interval", "containerLogMonitorInterval", TimeSpan.FromSeconds(10),
            "How often the sizes of logs are checked.");
        _localPath = table.String("local-path-dir", "", "",
            "The folder of kapell local-path. A volume is found in it by its name, also after the folder has moved.");
        _reservedPorts = table.List("reserved-host-ports", "", [],
            "TCP ports of the node's own servers. A pod with such a hostPort does not start.");
        _pathMap = table.List("host-path-map", "", [], "SOURCE:PATH[:ro]: hostPath and local volumes at or below PATH use SOURCE.");

        _flags.Group("Images");
        _infra = table.String("pod-infra-container-image", "", "", "The sandbox image: never collected.");
        _serial = table.Bool("serialize-image-pulls", "serializeImagePulls", false, "Pull one image at a time.");
        _verification = table.Choice("image-pull-credentials-verification-policy", "imagePullCredentialsVerificationPolicy",
            ["NeverVerifyPreloadedImages", "NeverVerify"], "The first keeps an image to the namespaces whose Secrets have pulled it.");
        _parallel = table.Int("max-parallel-image-pulls", "maxParallelImagePulls", 4, "How many images are pulled at a time.");
        _auth = table.String("registry-auth", "", "",
            "Docker's config.json with registry credentials for all pods; default: that in root-dir, ~/.docker or /.docker.");
        _providers = table.String("image-credential-provider-config", "", "",
            "A CredentialProviderConfig, or a folder of them: programs that give credentials for registries.");
        _providerFolder = table.String("image-credential-provider-bin-dir", "", "", "The folder of these programs.");

        _flags.Group("Graceful node shutdown");
        _shutdown = table.Duration("shutdown-grace-period", "shutdownGracePeriod", TimeSpan.Zero,
            "How long systemd-logind delays a shutdown while pods stop; 0: it does not.");
        _shutdownCritical = table.Duration("shutdown-grace-period-critical-pods", "shutdownGracePeriodCriticalPods", TimeSpan.Zero,
            "The last part of that time, in which critical pods stop.");
        _byPriority = table.List("shutdown-grace-period-by-pod-priority", "shutdownGracePeriodByPodPriority", [],
            "Instead of these two: seconds for the pods from each priority on, as 0=20,100000=10", FieldForm.GraceByPriority);
    }

    public KubeletOptions Apply(KubeletOptions options)
    {
        string logs = _logs.Value.Length > 0 ? _logs.Value
            : options.RootDir == "/var/lib/kubelet" ? "/var/log/pods" : Path.Combine(options.RootDir, "pod-logs");
        Require(ResourceAmounts.TryParse(_logSize.Value, out decimal logBytes) && logBytes > 0,
            $"--container-log-max-size={_logSize.Value} is not a quantity");
        Require(!(_serial.Value && _flags.WasSet("max-parallel-image-pulls") && _parallel.Value > 1),
            "--max-parallel-image-pulls above 1 contradicts --serialize-image-pulls");
        Require(_providers.Value.Length == 0 == (_providerFolder.Value.Length == 0),
            "--image-credential-provider-config and --image-credential-provider-bin-dir go together");
        Require(_backOff.Value.TotalSeconds is >= 1 and <= 300, "--max-container-restart-period must be from 1s to 5m");
        Require(_maxPods.Value >= 0 && _perCore.Value >= 0, "--max-pods and --pods-per-core must not be negative");
        Require(_ids.Value is > 0 and <= int.MaxValue && _ids.Value % UserNamespaces.Unit == 0,
            "--user-namespace-ids-per-pod must be a multiple of 65536 below 2^31");
        return options with
        {
            StaticPodDir = _manifests.Value, MaxPods = _maxPods.Value, PodsPerCore = _perCore.Value, PodPidsMax = _pids.Value,
            ClusterDns = _dns.Value, ClusterDomain = _domain.Value, ResolvConf = _resolv.Value, SeccompDefault = _seccomp.Value,
            AllowedUnsafeSysctls = _sysctls.Value, SyncEvery = Positive("sync-frequency", _sync.Value), RestartBackOffMax = _backOff.Value,
            PodLogsDir = logs, ContainerLinksDir = logs == "/var/log/pods" ? "/var/log/containers" : "",
            ContainerLogBytesMax = ResourceAmounts.Whole(logBytes), ContainerLogFilesMax = Math.Max(2, _logFiles.Value),
            ContainerLogsEvery = Positive("container-log-monitor-interval", _logsEvery.Value), InfraImage = _infra.Value,
            RegistryPullMax = _serial.Value ? 1 : Math.Max(1, _parallel.Value), CredentialProviderConfig = _providers.Value,
            CredentialProviderDir = _providerFolder.Value, ShutdownStages = Stages(), IdsPerPod = _ids.Value,
            VerifiesPulls = _verification.Value != "NeverVerify",
            RegistryAuthFiles = _auth.Value.Length > 0 ? [_auth.Value] : [], LocalPathDir = _localPath.Value,
            ReservedHostPorts = _reservedPorts.Value,
            HostPathMap = [.. _pathMap.Value.Select(HostPathMapping.Parse)],
        };
    }

    private ShutdownStage[] Stages()
    {
        Require(_shutdownCritical.Value >= TimeSpan.Zero && _shutdownCritical.Value <= _shutdown.Value,
            "--shutdown-grace-period-critical-pods must be from 0s to --shutdown-grace-period");
        if (_shutdown.Value > TimeSpan.Zero)
        {
            Require(_byPriority.Value.Count == 0, "--shutdown-grace-period and --shutdown-grace-period-by-pod-priority exclude each other");
            return [new(0, _shutdown.Value - _shutdownCritical.Value), new(Pod.CriticalPriority, _shutdownCritical.Value)];
        }

        return [.. _byPriority.Value.Select(static item =>
            item.Split('=') is [string from, string time] && long.TryParse(from, CultureInfo.InvariantCulture, out long priority)
                && int.TryParse(time, NumberStyles.None, CultureInfo.InvariantCulture, out int seconds)
                ? new ShutdownStage(priority, TimeSpan.FromSeconds(seconds))
                : throw new FlagException($"--shutdown-grace-period-by-pod-priority: \"{item}\" is not PRIORITY=SECONDS"))
            .OrderBy(static s => s.Priority)];
    }
}

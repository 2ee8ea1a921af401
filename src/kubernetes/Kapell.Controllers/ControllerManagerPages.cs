using Kapell.Component.Ports;
using Kapell.Component.Settings;

namespace Kapell.Controllers;

/// <summary>The controller manager's <c>/statusz</c>, <c>/flagz</c> and <c>/configz</c>.</summary>
internal static class ControllerManagerPages
{
    private const string Group = "kubecontrollermanager.config.k8s.io";

    /// <summary>
    /// Maps the main fields of upstream's configuration to flags, for <c>/configz</c> only. <c>/flagz</c> shows all flags.
    /// </summary>
    private static readonly SettingsFile Settings = new(Group + "/v1alpha1", "KubeControllerManagerConfiguration",
        new Dictionary<string, string>
        {
            ["Generic.ClientConnection.Kubeconfig"] = "kubeconfig",
            ["Generic.ClientConnection.QPS"] = "kube-api-qps",
            ["Generic.ClientConnection.Burst"] = "kube-api-burst",
            ["Generic.Controllers"] = "controllers",
            ["Generic.LeaderElection.leaderElect"] = "leader-elect",
            ["Generic.LeaderElection.leaseDuration"] = "leader-elect-lease-duration",
            ["Generic.LeaderElection.renewDeadline"] = "leader-elect-renew-deadline",
            ["Generic.LeaderElection.retryPeriod"] = "leader-elect-retry-period",
            ["Generic.LeaderElection.resourceName"] = "leader-elect-resource-name",
            ["Generic.LeaderElection.resourceNamespace"] = "leader-elect-resource-namespace",
            ["KubeCloudShared.AllocateNodeCIDRs"] = "allocate-node-cidrs",
            ["KubeCloudShared.ClusterCIDR"] = "cluster-cidr",
            ["KubeCloudShared.NodeMonitorPeriod"] = "node-monitor-period",
            ["KubeCloudShared.UseServiceAccountCredentials"] = "use-service-account-credentials",
            ["CSRSigningController.ClusterSigningCertFile"] = "cluster-signing-cert-file",
            ["CSRSigningController.ClusterSigningKeyFile"] = "cluster-signing-key-file",
            ["CSRSigningController.ClusterSigningDuration"] = "cluster-signing-duration",
            ["CronJobController.ConcurrentCronJobSyncs"] = "concurrent-cron-job-syncs",
            ["DaemonSetController.ConcurrentDaemonSetSyncs"] = "concurrent-daemonset-syncs",
            ["DeploymentController.ConcurrentDeploymentSyncs"] = "concurrent-deployment-syncs",
            ["EndpointController.ConcurrentEndpointSyncs"] = "concurrent-endpoint-syncs",
            ["EndpointSliceController.ConcurrentServiceEndpointSyncs"] = "concurrent-service-endpoint-syncs",
            ["EndpointSliceController.MaxEndpointsPerSlice"] = "max-endpoints-per-slice",
            ["GarbageCollectorController.ConcurrentGCSyncs"] = "concurrent-gc-syncs",
            ["GarbageCollectorController.EnableGarbageCollector"] = "enable-garbage-collector",
            ["HPAController.HorizontalPodAutoscalerSyncPeriod"] = "horizontal-pod-autoscaler-sync-period",
            ["HPAController.HorizontalPodAutoscalerTolerance"] = "horizontal-pod-autoscaler-tolerance",
            ["JobController.ConcurrentJobSyncs"] = "concurrent-job-syncs",
            ["NamespaceController.ConcurrentNamespaceSyncs"] = "concurrent-namespace-syncs",
            ["NodeIPAMController.NodeCIDRMaskSize"] = "node-cidr-mask-size",
            ["NodeIPAMController.ServiceCIDR"] = "service-cluster-ip-range",
            ["NodeLifecycleController.NodeEvictionRate"] = "node-eviction-rate",
            ["NodeLifecycleController.NodeMonitorGracePeriod"] = "node-monitor-grace-period",
            ["NodeLifecycleController.NodeStartupGracePeriod"] = "node-startup-grace-period",
            ["PodGCController.TerminatedPodGCThreshold"] = "terminated-pod-gc-threshold",
            ["ReplicaSetController.ConcurrentRSSyncs"] = "concurrent-replicaset-syncs",
            ["SAController.RootCAFile"] = "root-ca-file",
            ["SAController.ServiceAccountKeyFile"] = "service-account-private-key-file",
            ["StatefulSetController.ConcurrentStatefulSetSyncs"] = "concurrent-statefulset-syncs",
        }, new Dictionary<string, string>());

    public static ComponentPages Of(ControllerManagerFlags flags, TimeProvider time) =>
        new(flags.Set.Program, flags.Set, flags.Common.Version, SecurePort.Paths, time)
        {
            Configuration = (Group, Settings.Describe(flags.Set)),
        };
}

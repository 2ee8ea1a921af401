using Kapell.Base;
using Kapell.Controllers.Deployments;
using Kapell.Controllers.DeviceTaints;
using Kapell.Controllers.Namespaces;
using Kapell.Controllers.PodGroups;
using Kapell.Controllers.ReplicaSets;
using Kapell.Controllers.Running;
using Kapell.Controllers.ServiceAccounts;

namespace Kapell.Controllers;

/// <summary>All controllers in starting order. Upstream's names end in "-controller"; the names of Kapell's own do not.</summary>
/// <remarks>Kubernetes: cmd/kube-controller-manager/names</remarks>
internal static class ControllerRegistry
{
    public static readonly IReadOnlyList<(string Name, string Alias, Func<ControllerContext, IController?> Create)> All =
    [
        ("serviceaccount-controller", "serviceaccount", DefaultServiceAccountController.Create),
        ("serviceaccount-token-controller", "serviceaccount-token",
            c => c.Options.TokenSigner is { } signer ? TokenSecretController.Create(c, signer) : null),
        ("root-ca-certificate-publisher-controller", "root-ca-cert-publisher",
            c => c.Options.RootCa.Length > 0 ? RootCaPublisher.Create(c) : null),
        ("namespace-controller", "namespace", NamespaceController.Create),
        ("replicaset-controller", "replicaset", ReplicaSetController.Create),
        ("replicationcontroller-controller", "replicationcontroller", ReplicaSetController.CreateForReplicationControllers),
        ("resourcequota-controller", "resourcequota", Quotas.ResourceQuotaController.Create),
        ("node-ipam-controller", "nodeipam", c => c.Options.AllocateNodeCidrs ? Nodes.NodeIpamController.Create(c) : null),
        ("node-lifecycle-controller", "nodelifecycle", Nodes.NodeLifecycleController.Create),
        ("taint-eviction-controller", "taint-eviction-controller", Nodes.TaintEvictionController.Create),
        ("daemonset-controller", "daemonset", DaemonSets.DaemonSetController.Create),
        ("statefulset-controller", "statefulset", StatefulSets.StatefulSetController.Create),
        ("job-controller", "job", Jobs.JobController.Create),
        ("job-controller", "job", Jobs.OrphanPodController.Create),
        ("cronjob-controller", "cronjob", CronJobs.CronJobController.Create),
        ("disruption-controller", "disruption", Disruptions.DisruptionController.Create),
        ("disruption-controller", "disruption", Disruptions.StaleDisruptionCleaner.Create),
        ("horizontal-pod-autoscaler-controller", "horizontalpodautoscaling", Autoscaling.AutoscalerController.Create),
        ("ttl-after-finished-controller", "ttl-after-finished", Jobs.TtlAfterFinishedController.Create),
        ("pod-garbage-collector-controller", "podgc", PodGc.PodGarbageCollector.Create),
        ("endpointslice-controller", "endpointslice", Endpoints.EndpointSliceController.Create),
        ("endpointslice-mirroring-controller", "endpointslicemirroring", Endpoints.EndpointSliceMirroringController.Create),
        ("endpoints-controller", "endpoint", Endpoints.EndpointsController.Create),
        ("garbage-collector-controller", "garbagecollector",
            c => c.Options.CollectsGarbage ? GarbageCollection.GarbageCollector.Create(c) : null),
        ("persistentvolume-binder-controller", "persistentvolume-binder", Volumes.VolumeBinder.Create),
        ("persistentvolumeclaim-protection-controller", "pvc-protection", Volumes.VolumeProtection.CreateForClaims),
        ("persistentvolume-protection-controller", "pv-protection", Volumes.VolumeProtection.CreateForVolumes),
        ("volumeattributesclass-protection-controller", "volumeattributesclass-protection", Volumes.AttributesClassProtection.Create),
        ("persistentvolume-attach-detach-controller", "attachdetach", Volumes.VolumeAttacher.Create),
        ("ephemeral-volume-controller", "ephemeral-volume", Volumes.EphemeralVolumeController.Create),
        ("resourceclaim-controller", "resource-claim-controller", ResourceClaims.ResourceClaimController.Create),
        (DeviceTaintEvictionController.ControllerName, DeviceTaintEvictionController.ControllerName, DeviceTaintEvictionController.Create),
        (PodGroupProtection.ControllerName, PodGroupProtection.ControllerName, PodGroupProtection.Create),
        ("certificatesigningrequest-approving-controller", "csrapproving", Certificates.CertificateApprovingController.Create),
        ("certificatesigningrequest-signing-controller", "csrsigning", Certificates.CertificateSigningController.Create),
        ("certificatesigningrequest-cleaner-controller", "csrcleaner", Certificates.CertificateCleaner.Create),
        (Certificates.PodCertificateCleaner.ControllerName, Certificates.PodCertificateCleaner.ControllerName,
            Certificates.PodCertificateCleaner.Create),
        (Certificates.TrustBundlePublisher.ControllerName, Certificates.TrustBundlePublisher.ControllerName,
            c => c.Options.RootCa.Length > 0 ? Certificates.TrustBundlePublisher.Create(c) : null),
        ("storage-version-migrator-controller", "storage-version-migrator-controller", StorageMigrations.StorageMigrationController.Create),
        ("bootstrap-signer-controller", "bootstrapsigner", BootstrapTokens.ClusterInfoSigner.Create),
        ("token-cleaner-controller", "tokencleaner", BootstrapTokens.TokenCleaner.Create),
        (Certificates.KubeletServingApprover.ControllerName, Certificates.KubeletServingApprover.ControllerName,
            Certificates.KubeletServingApprover.Create),
        ("deployment-controller", "deployment", DeploymentController.Create),
    ];

    /// <summary>
    /// The controllers that <c>--controllers=*</c> does not enable. They are needed only when nodes join with bootstrap tokens.
    /// </summary>
    private static readonly string[] OffByDefault = ["bootstrap-signer-controller", "token-cleaner-controller",
        Certificates.KubeletServingApprover.ControllerName];

    /// <summary>
    /// Upstream controllers whose work Kapell's API server does, or that are not needed. Their names are accepted without effect.
    /// </summary>
    private static readonly string[] NotNeeded =
    [
        "clusterrole-aggregation-controller", "clusterrole-aggregation", "service-cidr-controller", "ttl-controller", "ttl",
        "persistentvolume-expander-controller", "persistentvolume-expander", "storageversion-garbage-collector-controller",
        "storage-version-gc", "cloud-node-lifecycle-controller", "cloud-node-lifecycle", "node-route-controller", "route",
        "service-lb-controller", "service",
    ];

    /// <summary>Upstream controllers that Kapell lacks. Disabling one is accepted; enabling one is an error.</summary>
    private static readonly string[] Missing =
    [
        "legacy-serviceaccount-token-cleaner-controller", "legacy-service-account-token-cleaner",
        "selinux-warning-controller", "validatingadmissionpolicy-status-controller",
    ];

    /// <summary>Checks the names in --controllers.</summary>
    /// <exception cref="FlagException">A name is unknown, or enables a controller that Kapell lacks.</exception>
    public static void Check(IReadOnlyList<string> wanted)
    {
        if (wanted.FirstOrDefault(Missing.Contains) is { } missing)
        {
            throw new FlagException($"--controllers: this program has no {missing}; take the name out");
        }

        foreach (string name in wanted.Where(static n => n != "*").Select(static n => n.TrimStart('-')).Except([.. NotNeeded, .. Missing]))
        {
            if (!All.Any(c => c.Name == name || c.Alias == name))
            {
                throw new FlagException($"\"{name}\" is not in the list of known controllers");
            }
        }
    }

    /// <summary>
    /// Evaluates --controllers: <c>*</c> enables the defaults, <c>foo</c> enables and <c>-foo</c> disables one. Old aliases work too.
    /// </summary>
    public static bool IsEnabled(IReadOnlyList<string> wanted, string name, string alias)
    {
        if (wanted.Contains("-" + name) || wanted.Contains("-" + alias))
        {
            return false;
        }

        return (wanted.Contains("*") && !OffByDefault.Contains(name)) || wanted.Contains(name) || wanted.Contains(alias);
    }
}

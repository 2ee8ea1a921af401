using System.Net;

namespace Kapell.Controllers.Running;

/// <summary>The controllers' options, from the flags of the controller manager.</summary>
internal sealed record ControllerOptions
{
    public int ConcurrentReplicaSetSyncs { get; init; } = 5;

    public int ConcurrentDeploymentSyncs { get; init; } = 5;

    public int ConcurrentNamespaceSyncs { get; init; } = 10;

    public int ConcurrentServiceAccountTokenSyncs { get; init; } = 5;

    public int ConcurrentDaemonSetSyncs { get; init; } = 2;

    public int ConcurrentStatefulSetSyncs { get; init; } = 5;

    public int ConcurrentCronJobSyncs { get; init; } = 5;

    public int ConcurrentJobSyncs { get; init; } = 5;

    public int ConcurrentEndpointSyncs { get; init; } = 5;

    public int ConcurrentServiceEndpointSyncs { get; init; } = 5;

    public int ConcurrentGcSyncs { get; init; } = 20;

    public int ConcurrentTtlAfterFinishedSyncs { get; init; } = 5;

    public bool AllocateNodeCidrs { get; init; }

    public string ClusterCidr { get; init; } = "";

    /// <summary>The Service CIDRs; empty if --service-cluster-ip-range is not set.</summary>
    public IReadOnlyList<IPNetwork> ServiceCidrs { get; init; } = [];

    public int NodeCidrMaskSize { get; init; } = 24;

    /// <summary>The PEM text published as kube-root-ca.crt.</summary>
    public string RootCa { get; init; } = "";

    /// <summary>The signer of service account token Secrets; null disables the token controller.</summary>
    public TokenSigner? TokenSigner { get; init; }

    /// <summary>Loads the CAs by signer name; null disables the signing controller.</summary>
    public Func<Kapell.Base.Prng, IReadOnlyDictionary<string, ClusterSigner>>? Signers { get; init; }

    public TimeSpan NodeMonitorPeriod { get; init; } = TimeSpan.FromSeconds(5);

    public TimeSpan NodeMonitorGracePeriod { get; init; } = TimeSpan.FromSeconds(50);

    /// <summary>How long after a node's failure its pods are evicted, if they have the default tolerations; null for 300 s more.</summary>
    public TimeSpan? FailoverAfter { get; init; }

    public TimeSpan NodeStartupGracePeriod { get; init; } = TimeSpan.FromSeconds(60);

    public int TerminatedPodGcThreshold { get; init; } = 12500;

    public int ConcurrentRcSyncs { get; init; } = 5;

    public int ConcurrentMirroringSyncs { get; init; } = 5;

    public int ConcurrentEphemeralVolumeSyncs { get; init; } = 1;

    public int ConcurrentDeviceTaintSyncs { get; init; } = 8;

    public int ConcurrentDisruptionSyncs { get; init; } = 1;

    public int ConcurrentResourceClaimSyncs { get; init; } = 50;

    public int NodeCidrMaskSizeIpv6 { get; init; } = 64;

    public int EndpointsPerSliceMax { get; init; } = 100;

    public int MirroredEndpointsMax { get; init; } = 1000;

    /// <summary>How long changes of pods are collected before Endpoints are written; zero writes at once.</summary>
    public TimeSpan EndpointsBatchPeriod { get; init; }

    /// <summary>How long changes of pods are collected before EndpointSlices are written; zero writes at once.</summary>
    public TimeSpan EndpointSlicesBatchPeriod { get; init; }

    /// <summary>How long changes of Endpoints are collected before they are mirrored.</summary>
    public TimeSpan MirroringBatchPeriod { get; init; }

    public TimeSpan QuotaSyncPeriod { get; init; } = TimeSpan.FromMinutes(5);

    public bool CollectsGarbage { get; init; } = true;

    public bool ProvisionsVolumes { get; init; } = true;

    public AutoscalingOptions Autoscaling { get; init; } = new();

    public EvictionRates Evictions { get; init; } = new();
}

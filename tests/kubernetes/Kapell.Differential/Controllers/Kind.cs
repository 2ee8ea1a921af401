using Kapell.Differential.Harness;

namespace Kapell.Differential.Controllers;

/// <summary>A kind of object that scenarios write or compare.</summary>
internal sealed record Kind(string Name, string ApiVersion, bool IsNamespaced)
{
    public static readonly IReadOnlyList<Kind> All =
    [
        .. Of("v1", "Pod ReplicationController ConfigMap Secret ServiceAccount Service Endpoints ResourceQuota Event"),
        .. Of("v1", "PersistentVolumeClaim"),
        .. Of("apps/v1", "Deployment ReplicaSet StatefulSet DaemonSet ControllerRevision"),
        .. Of("batch/v1", "Job CronJob"),
        .. Of("autoscaling/v2", "HorizontalPodAutoscaler"),
        .. Of("policy/v1", "PodDisruptionBudget"),
        .. Of("discovery.k8s.io/v1", "EndpointSlice"),
        .. Of("resource.k8s.io/v1", "ResourceClaim ResourceClaimTemplate"),
        .. Of("v1", "Namespace Node PersistentVolume", isNamespaced: false),
        .. Of("storage.k8s.io/v1", "StorageClass VolumeAttributesClass VolumeAttachment", isNamespaced: false),
        .. Of("scheduling.k8s.io/v1", "PriorityClass", isNamespaced: false),
        .. Of("rbac.authorization.k8s.io/v1", "ClusterRole", isNamespaced: false),
        .. Of("certificates.k8s.io/v1", "CertificateSigningRequest", isNamespaced: false),
    ];

    public static Kind Named(string name) => All.Single(kind => kind.Name == name);

    /// <param name="ns">Null for all namespaces.</param>
    public string PathIn(string? ns)
    {
        string ending = Name switch
        {
            "Endpoints" => "",
            [.., 's'] => "es",
            _ => "s",
        };
        string scope = IsNamespaced && ns is not null ? "/namespaces/" + ns : "";
        return $"{ApiClient.PathOf(ApiVersion)}{scope}/{Name.ToLowerInvariant()}{ending}";
    }

    private static IEnumerable<Kind> Of(string apiVersion, string names, bool isNamespaced = true) =>
        names.Split(' ').Select(name => new Kind(name, apiVersion, isNamespaced));
}

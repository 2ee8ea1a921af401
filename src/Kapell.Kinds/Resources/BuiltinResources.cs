using Kapell.Kinds.Resources;

namespace Kapell.ApiServer.Registry;

/// <summary>The resources built into the server, one record each, in discovery order.</summary>
public static class BuiltinResources
{
    /// <summary>The resources that are served by default, in discovery order.</summary>
    public static IReadOnlyList<ResourceDefinition> All { get; } =
    [
        ConfigMapResource.Definition,
        EndpointsResource.Definition,
        EventResource.Definition,
        QuotaResources.LimitRange,
        NamespaceResource.Definition,
        NodeResource.Definition,
        StorageResources.PersistentVolumeClaim,
        StorageResources.PersistentVolume,
        PodResource.Definition,
        TemplateResources.PodTemplate,
        TemplateResources.ReplicationController,
        QuotaResources.ResourceQuota,
        SecretResource.Definition,
        ServiceAccountResource.Definition,
        ServiceResource.Definition,
        ControllerRevisionResource.Definition,
        DaemonSetResource.Definition,
        DeploymentResource.Definition,
        ReplicaSetResource.Definition,
        StatefulSetResource.Definition,
        EventsV1Resource.Definition,
        AutoscalerResource.Definition,
        AutoscalerV1Resource.Definition,
        CronJobResource.Definition,
        JobResource.Definition,
        NetworkingResources.IngressClass,
        NetworkingResources.Ingress,
        NetworkAddressResources.IPAddress,
        NetworkingResources.NetworkPolicy,
        NetworkAddressResources.ServiceCidr,
        FlowResources.Schemas,
        FlowResources.Levels,
        ApiServiceResource.Definition,
        SigningRequestResource.Definition,
        PodDisruptionBudgetResource.Definition,
        BindingResources.ClusterRoleBinding,
        RoleResources.ClusterRole,
        BindingResources.RoleBinding,
        RoleResources.Role,
        DeviceResources.Class,
        DeviceResources.Slice,
        DeviceResources.Claim,
        DeviceResources.Template,
        LeaseResource.Definition,
        RuntimeClassResource.Definition,
        StorageResources.CsiDriver,
        StorageResources.CsiNode,
        StorageCapacityResources.Capacity,
        StorageResources.StorageClass,
        StorageResources.VolumeAttachment,
        StorageCapacityResources.AttributesClass,
        EndpointSliceResource.Definition,
        PriorityClassResource.Definition,
        CustomResourceDefinitionResource.Definition,
        AdmissionResources.MutatingWebhooks,
        AdmissionResources.ValidatingWebhooks,
        AdmissionResources.Policy,
        AdmissionResources.Binding,
    ];

    /// <summary>The beta resources, served only if <c>--runtime-config</c> enables them.</summary>
    public static IReadOnlyList<ResourceDefinition> Beta { get; } =
    [
        MutatingPolicyResources.Policy,
        MutatingPolicyResources.Binding,
        .. DeviceResources.Beta,
        StorageMigrationResource.Definition,
    ];
}

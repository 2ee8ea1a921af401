using Kapell.Kinds;
using Kapell.Kinds.Resources.AdmissionRegistration;
using Kapell.Kinds.Resources.ApiExtensions;
using Kapell.Kinds.Resources.ApiRegistration;
using Kapell.Kinds.Resources.Apps;
using Kapell.Kinds.Resources.Autoscaling;
using Kapell.Kinds.Resources.Batch;
using Kapell.Kinds.Resources.Certificates;
using Kapell.Kinds.Resources.Coordination;
using Kapell.Kinds.Resources.Core;
using Kapell.Kinds.Resources.Discovery;
using Kapell.Kinds.Resources.Events;
using Kapell.Kinds.Resources.FlowControl;
using Kapell.Kinds.Resources.Networking;
using Kapell.Kinds.Resources.Node;
using Kapell.Kinds.Resources.Policy;
using Kapell.Kinds.Resources.Rbac;
using Kapell.Kinds.Resources.Resource;
using Kapell.Kinds.Resources.Scheduling;
using Kapell.Kinds.Resources.Storage;
using Kapell.Kinds.Resources.StorageMigration;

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
        TrustBundleResource.Definition,
        PodCertificateResource.Definition,
        PodDisruptionBudgetResource.Definition,
        BindingResources.ClusterRoleBinding,
        RoleResources.ClusterRole,
        BindingResources.RoleBinding,
        RoleResources.Role,
        DeviceResources.Class,
        DeviceTaintRuleResource.Definition,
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
        MutatingPolicyResources.Policy,
        MutatingPolicyResources.Binding,
        StorageMigrationResource.Definition,
    ];

    /// <summary>The beta resources, served only if <c>--runtime-config</c> enables them.</summary>
    public static IReadOnlyList<ResourceDefinition> Beta { get; } =
    [
        .. new[] { MutatingPolicyResources.Policy, MutatingPolicyResources.Binding, StorageMigrationResource.Definition }
            .Select(static d => ApiVersions.BetaOf(d, "v1beta1", deprecatedIn: 37, namesReplacement: true)),
        .. new[] { DeviceResources.Class, DeviceResources.Slice, DeviceResources.Claim, DeviceResources.Template }
            .Select(static d => ApiVersions.BetaOf(d, "v1beta2", deprecatedIn: 36, namesReplacement: false)),
        ApiVersions.BetaOf(DeviceTaintRuleResource.Definition, "v1beta2", deprecatedIn: null, namesReplacement: false),
        PodGroupResources.PodGroup,
        PodGroupResources.Workload,
    ];
}

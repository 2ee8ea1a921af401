using Kapell.Machinery;

namespace Kapell.Client;

/// <summary>The group, version and plural name of the common built-in resources.</summary>
public static class Resources
{
    /// <summary>The resource <c>namespaces</c> of <c>v1</c>.</summary>
    public static readonly GroupVersionResource Namespaces = new("", "v1", "namespaces");

    /// <summary>The resource <c>nodes</c> of <c>v1</c>.</summary>
    public static readonly GroupVersionResource Nodes = new("", "v1", "nodes");

    /// <summary>The resource <c>pods</c> of <c>v1</c>.</summary>
    public static readonly GroupVersionResource Pods = new("", "v1", "pods");

    /// <summary>The resource <c>configmaps</c> of <c>v1</c>.</summary>
    public static readonly GroupVersionResource ConfigMaps = new("", "v1", "configmaps");

    /// <summary>The resource <c>secrets</c> of <c>v1</c>.</summary>
    public static readonly GroupVersionResource Secrets = new("", "v1", "secrets");

    /// <summary>The resource <c>serviceaccounts</c> of <c>v1</c>.</summary>
    public static readonly GroupVersionResource ServiceAccounts = new("", "v1", "serviceaccounts");

    /// <summary>The resource <c>services</c> of <c>v1</c>.</summary>
    public static readonly GroupVersionResource Services = new("", "v1", "services");

    /// <summary>The resource <c>endpoints</c> of <c>v1</c>.</summary>
    public static readonly GroupVersionResource Endpoints = new("", "v1", "endpoints");

    /// <summary>The resource <c>events</c> of <c>v1</c>.</summary>
    public static readonly GroupVersionResource Events = new("", "v1", "events");

    /// <summary>The resource <c>replicationcontrollers</c> of <c>v1</c>.</summary>
    public static readonly GroupVersionResource ReplicationControllers = new("", "v1", "replicationcontrollers");

    /// <summary>The resource <c>persistentvolumes</c> of <c>v1</c>.</summary>
    public static readonly GroupVersionResource PersistentVolumes = new("", "v1", "persistentvolumes");

    /// <summary>The resource <c>persistentvolumeclaims</c> of <c>v1</c>.</summary>
    public static readonly GroupVersionResource PersistentVolumeClaims = new("", "v1", "persistentvolumeclaims");

    /// <summary>The resource <c>replicasets</c> of <c>apps/v1</c>.</summary>
    public static readonly GroupVersionResource ReplicaSets = new("apps", "v1", "replicasets");

    /// <summary>The resource <c>deployments</c> of <c>apps/v1</c>.</summary>
    public static readonly GroupVersionResource Deployments = new("apps", "v1", "deployments");

    /// <summary>The resource <c>daemonsets</c> of <c>apps/v1</c>.</summary>
    public static readonly GroupVersionResource DaemonSets = new("apps", "v1", "daemonsets");

    /// <summary>The resource <c>statefulsets</c> of <c>apps/v1</c>.</summary>
    public static readonly GroupVersionResource StatefulSets = new("apps", "v1", "statefulsets");

    /// <summary>The resource <c>controllerrevisions</c> of <c>apps/v1</c>.</summary>
    public static readonly GroupVersionResource ControllerRevisions = new("apps", "v1", "controllerrevisions");

    /// <summary>The resource <c>jobs</c> of <c>batch/v1</c>.</summary>
    public static readonly GroupVersionResource Jobs = new("batch", "v1", "jobs");

    /// <summary>The resource <c>cronjobs</c> of <c>batch/v1</c>.</summary>
    public static readonly GroupVersionResource CronJobs = new("batch", "v1", "cronjobs");

    /// <summary>The resource <c>endpointslices</c> of <c>discovery.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource EndpointSlices = new("discovery.k8s.io", "v1", "endpointslices");

    /// <summary>The resource <c>events</c> of <c>events.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource EventsV1 = new("events.k8s.io", "v1", "events");

    /// <summary>The resource <c>certificatesigningrequests</c> of <c>certificates.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource CertificateSigningRequests = new("certificates.k8s.io", "v1", "certificatesigningrequests");

    /// <summary>The resource <c>storageclasses</c> of <c>storage.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource StorageClasses = new("storage.k8s.io", "v1", "storageclasses");

    /// <summary>The resource <c>leases</c> of <c>coordination.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource Leases = new("coordination.k8s.io", "v1", "leases");

    /// <summary>The resource <c>priorityclasses</c> of <c>scheduling.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource PriorityClasses = new("scheduling.k8s.io", "v1", "priorityclasses");

    /// <summary>The resource <c>runtimeclasses</c> of <c>node.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource RuntimeClasses = new("node.k8s.io", "v1", "runtimeclasses");

    /// <summary>The resource <c>roles</c> of <c>rbac.authorization.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource Roles = new("rbac.authorization.k8s.io", "v1", "roles");

    /// <summary>The resource <c>rolebindings</c> of <c>rbac.authorization.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource RoleBindings = new("rbac.authorization.k8s.io", "v1", "rolebindings");

    /// <summary>The resource <c>clusterroles</c> of <c>rbac.authorization.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource ClusterRoles = new("rbac.authorization.k8s.io", "v1", "clusterroles");

    /// <summary>The resource <c>clusterrolebindings</c> of <c>rbac.authorization.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource ClusterRoleBindings = new("rbac.authorization.k8s.io", "v1", "clusterrolebindings");

    /// <summary>The resource <c>poddisruptionbudgets</c> of <c>policy/v1</c>.</summary>
    public static readonly GroupVersionResource PodDisruptionBudgets = new("policy", "v1", "poddisruptionbudgets");

    /// <summary>The resource <c>clustertrustbundles</c> of <c>certificates.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource ClusterTrustBundles = new("certificates.k8s.io", "v1", "clustertrustbundles");

    /// <summary>The resource <c>podcertificaterequests</c> of <c>certificates.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource PodCertificateRequests = new("certificates.k8s.io", "v1", "podcertificaterequests");

    /// <summary>The resource <c>devicetaintrules</c> of <c>resource.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource DeviceTaintRules = new("resource.k8s.io", "v1", "devicetaintrules");

    /// <summary>The resource <c>storageversionmigrations</c> of <c>storagemigration.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource StorageVersionMigrations = new("storagemigration.k8s.io", "v1", "storageversionmigrations");

    /// <summary>The resource <c>mutatingadmissionpolicies</c> of <c>admissionregistration.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource MutatingAdmissionPolicies =
        new("admissionregistration.k8s.io", "v1", "mutatingadmissionpolicies");

    /// <summary>The resource <c>mutatingadmissionpolicybindings</c> of <c>admissionregistration.k8s.io/v1</c>.</summary>
    public static readonly GroupVersionResource MutatingAdmissionPolicyBindings =
        new("admissionregistration.k8s.io", "v1", "mutatingadmissionpolicybindings");

    /// <summary>The resource <c>workloads</c> of <c>scheduling.k8s.io/v1beta1</c>.</summary>
    public static readonly GroupVersionResource Workloads = new("scheduling.k8s.io", "v1beta1", "workloads");

    /// <summary>The resource <c>podgroups</c> of <c>scheduling.k8s.io/v1beta1</c>.</summary>
    public static readonly GroupVersionResource PodGroups = new("scheduling.k8s.io", "v1beta1", "podgroups");
}

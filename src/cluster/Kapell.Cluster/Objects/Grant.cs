using Kapell.Component.Pki;

namespace Kapell.Cluster.Objects;

/// <summary>Rights that a cluster gives to one of its own identities, beyond upstream's bootstrap policy.</summary>
/// <param name="Role">The name of the roles and bindings, and of the user unless there is a <see cref="Group"/>.</param>
/// <param name="Rules">Each as <c>"VERBS GROUP RESOURCES [NAMES]"</c> or <c>"VERBS /PATH"</c>. Lists are comma-separated, <c>read</c>
/// means get, list and watch, and <c>core</c> is the core API group.</param>
internal sealed record Grant(string Role, string[] Rules)
{
    private const string Events = "create,patch,update core,events.k8s.io events", CustomZones = "read core configmaps coredns-custom";
    private const string Slices = "read discovery.k8s.io endpointslices";

    public static Grant NetworkPolicies { get; } =
        new("system:kube-proxy", ["read networking.k8s.io networkpolicies", "read core pods,namespaces"]);

    public static Grant LoadBalancer { get; } =
        new(ClusterUsers.LoadBalancer, ["read core services", Slices, "update core services/status", Events]);

    public static Grant VirtualIp { get; } = new(ClusterUsers.LoadBalancer, [])
    {
        NamespaceRules = ["create coordination.k8s.io leases", "get,update coordination.k8s.io leases kapell-virtual-ip"],
        Retired = ["get,create,update coordination.k8s.io leases"],
    };

    public static Grant Dns { get; } = new(ClusterUsers.Dns, ["read core services,namespaces", Slices])
    {
        NamespaceRules = [CustomZones],
        Retired = [CustomZones],
    };

    public static Grant ConsulLogins { get; } =
        new(ClusterUsers.Dns, ["create authentication.k8s.io tokenreviews", "get core serviceaccounts"]);

    public static Grant Ingress { get; } = new(ClusterUsers.Ingress,
    [
        "read networking.k8s.io ingresses,ingressclasses", "update networking.k8s.io ingresses/status", "read core services,secrets",
        Slices, "read networking.k8s.io networkpolicies", Events,
        "read apiextensions.k8s.io customresourcedefinitions", "read core namespaces,configmaps", "read traefik.io middlewares",
        "read gateway.networking.k8s.io gatewayclasses,gateways,httproutes,grpcroutes,tlsroutes,referencegrants,backendtlspolicies",
        "update gateway.networking.k8s.io gatewayclasses/status,gateways/status,httproutes/status,grpcroutes/status,tlsroutes/status,"
            + "backendtlspolicies/status",
    ])
    {
        NamespaceRules =
            ["create discovery.k8s.io endpointslices", "update discovery.k8s.io endpointslices kapell-ingress-ipv4,kapell-ingress-ipv6"],
        Retired = ["create,update discovery.k8s.io endpointslices"],
    };

    public static Grant LocalPath { get; } = new(ClusterUsers.LocalPath,
    [
        "create,delete,get,list,patch,watch core persistentvolumes", "read core persistentvolumeclaims",
        "patch core persistentvolumeclaims/status", "read storage.k8s.io storageclasses", Events,
    ]);

    /// <summary>A kubelet reads a volume's hold before it replaces the files. <see cref="Workers"/> includes this right.</summary>
    public static Grant VolumeReceivers { get; } =
        new("kapell:volume-receivers", ["get core persistentvolumes"]) { Group = "system:nodes" };

    public static Grant History { get; } =
        new(ClusterUsers.Story, ["read * *", "get /kapell/writers", "get /kapell/store", "get /kapell/encrypted"]);

    /// <summary>The API server restricts a search of the history to what its user may list today.</summary>
    public static Grant HistoryReaders { get; } =
        new("kapell:history-readers", ["get /kapell/history/*"]) { Group = "system:authenticated" };

    public static Grant SimulatedNodes { get; } = new(ClusterUsers.SimulatedNodes,
    [
        "get,list,create,patch,delete core nodes", "patch core nodes/status,pods/status", "read core pods", "delete core pods",
        "read core persistentvolumeclaims,persistentvolumes", "create,delete core persistentvolumes", "get storage.k8s.io storageclasses",
    ])
    {
        Namespace = "kube-node-lease",
        NamespaceRules = ["create,patch,delete coordination.k8s.io leases"],
        Retired = ["create,patch,delete coordination.k8s.io leases"],
    };

    public static Grant Autoscaler { get; } = new(ClusterUsers.Autoscaler,
    [
        "read core nodes,pods,services,namespaces,replicationcontrollers,persistentvolumes,persistentvolumeclaims",
        "read apps replicasets,statefulsets,daemonsets",
        "read policy poddisruptionbudgets", "read storage.k8s.io storageclasses,csinodes,csidrivers,csistoragecapacities,volumeattachments",
        "read resource.k8s.io resourceclaims,resourceslices,deviceclasses,devicetaintrules",
        "patch core nodes", "create core pods/eviction", Events,
    ])
    {
        NamespaceRules = ["create core configmaps", "patch core configmaps cluster-autoscaler-status"],
        Retired = ["create,patch core configmaps"],
    };

    public string? Group { get; private init; }

    public string Namespace { get; private init; } = "kube-system";

    /// <summary>The rules that hold only in <see cref="Namespace"/>.</summary>
    public string[] NamespaceRules { get; private init; } = [];

    /// <summary>The rules that earlier releases gave for all namespaces, and that existing clusters lose.</summary>
    public string[] Retired { get; private init; } = [];

    /// <summary>All components of a worker use its kubelet's certificate. NodeVolumeRestriction confines their writes.</summary>
    /// <param name="disabled">The components that are disabled in the cluster.</param>
    public static Grant Workers(IReadOnlyList<string> disabled)
    {
        bool hasDns = !disabled.Contains("dns"), hasProxy = !disabled.Contains("proxy");
        List<string> rules = ["read core nodes", "get /kapell/programs/*", "get /kapell/tunnel"];
        rules.AddRange(hasProxy || hasDns ? [Slices] : []);
        rules.AddRange(hasProxy && !disabled.Contains("network-policies") ? NetworkPolicies.Rules : []);
        rules.AddRange(hasDns ? ["read core namespaces"] : []);
        rules.AddRange(disabled.Contains("local-path") ? [] : LocalPath.Rules);
        return new Grant("kapell:joined-nodes", [.. rules])
        {
            Group = "system:nodes",
            NamespaceRules = hasDns ? [CustomZones] : [],
            Retired = [CustomZones],
        };
    }
}

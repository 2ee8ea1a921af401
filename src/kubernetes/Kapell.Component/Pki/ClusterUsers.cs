namespace Kapell.Component.Pki;

/// <summary>The user and group names in the cluster's own certificates, which get their permissions from RBAC bindings.</summary>
internal static class ClusterUsers
{
    /// <summary>
    /// The group of the administrator's kubeconfig. Unlike system:masters, it gets its permissions from a binding, which can be revoked.
    /// </summary>
    public const string Administrators = "kapell:cluster-admins";

    /// <summary>The user as which the API server authenticates to kubelets.</summary>
    public const string KubeletClient = "kube-apiserver-kubelet-client";

    public const string Autoscaler = "system:kapell-cluster-autoscaler";
    public const string Dns = "system:kapell-dns";
    public const string Hosting = "system:kapell-hosting";
    public const string Ingress = "system:kapell-ingress";
    public const string LoadBalancer = "system:kapell-loadbalancer";
    public const string LocalPath = "system:kapell-local-path";
    public const string Story = "system:kapell-story";
    public const string SimulatedNodes = "system:kapell-simulated-nodes";
}

using System.Text.RegularExpressions;
using Kapell.Cluster.Restoring;
using Kapell.Machinery;

namespace Kapell.Cluster.Migration;

/// <summary>Recognizes another distribution's control plane, nodes and bundled add-ons, for which Kapell has its own.</summary>
internal static partial class ReplacedParts
{
    private static readonly string[] Namespaces =
        ["kube-node-lease", "kube-flannel", "local-path-storage", "calico-system", "calico-apiserver", "tigera-operator"];

    private static readonly string[] Groups =
        ["k3s.cattle.io", "helm.cattle.io", "cilium.io", "crd.projectcalico.org", "operator.tigera.io"];

    public static bool IsDefaultRight(KubeObject item) => item.Labels.ContainsKey("kubernetes.io/bootstrapping");

    /// <summary>True for a binding of a service account that moves, such as that of the user's own Traefik.</summary>
    public static bool BindsUsersAccount(KubeObject binding) => !IsDefaultRight(binding) && binding.Root.Items("subjects")
        .Select(static subject => subject.Text("namespace")).Except(["", "kube-system", .. Namespaces]).Any();

    /// <summary>True for kube-vip, which may hold the address by which the old cluster is reached.</summary>
    public static bool HoldsApiAddress(KubeObject item) => item.Name.StartsWith("kube-vip", StringComparison.Ordinal);

    /// <summary>True for a policy that only a replaced network plugin enforces.</summary>
    public static bool IsPluginPolicy(BackupObject item) =>
        Groups.Contains(item.Resource.Id.Group) && item.Resource.Kind.EndsWith("NetworkPolicy", StringComparison.Ordinal);

    /// <summary>True for a pod or another object of a replaced component.</summary>
    public static bool IsComponent(KubeObject item)
    {
        // The ClusterRole of a Traefik that was installed into a namespace of its own moves with that release.
        string home = item.Namespace.Length > 0 ? item.Namespace
            : item.Annotations.GetValueOrDefault("meta.helm.sh/release-namespace", "kube-system");
        return Namespaces.Contains(home) || (home is "kube-system" or "kube-public" && ComponentName().IsMatch(item.Name));
    }

    public static bool Contains(BackupObject item)
    {
        KubeObject value = item.Value;
        return item.Resource.BuiltIn switch
        {
            "nodes" or "csinodes" or "csistoragecapacities" or "volumeattachments" or "resourceslices" or "ipaddresses" or "servicecidrs"
                or "certificatesigningrequests" => true,
            "namespaces" => Namespaces.Contains(value.Name),
            "customresourcedefinitions" => Groups.Contains(value.Spec.Text("group")),
            "apiservices" => !value.Spec.Has("service") || value.Spec.Text("group") is "metrics.k8s.io" or "projectcalico.org",
            "flowschemas" or "prioritylevelconfigurations" => value.Annotations.ContainsKey("apf.kubernetes.io/autoupdate-spec"),
            "clustertrustbundles" => value.Spec.Text("signerName").StartsWith("kubernetes.io/", StringComparison.Ordinal),
            "priorityclasses" => value.Name.StartsWith("system-", StringComparison.Ordinal),
            "storageclasses" => value.Name == "local-path",
            "persistentvolumes" => false,
            "secrets" when value.Name.StartsWith("traefik", StringComparison.Ordinal) => false, // users' logins and certificates
            "services" or "endpoints" or "endpointslices" when value.Key == new ObjectKey("default", "kubernetes") => true,
            "pods" when value.Annotations.ContainsKey("kubernetes.io/config.mirror") => true,
            "" => Groups.Contains(item.Resource.Id.Group) || Namespaces.Contains(value.Namespace),
            _ => IsDefaultRight(value) || IsComponent(value),
        };
    }

    [GeneratedRegex(@"^(system:|sh\.helm\.release\.v1\.|helm-(install-|kube-system-)?|chart-(values|content)-)?"
        + "(coredns(?!-custom)|kube-dns|cluster-dns|kube-proxy|metrics-server|aggregated-metrics-reader|local-path|traefik|svclb"
        + "|(kube-)?flannel|kindnet|calico|cilium|k3s|kubeadm|kubelet-config|kube-apiserver|extension-apiserver-authentication"
        + "|rke2-(canal|coredns|metrics-server)|canal|weave-net|kube-router|konnectivity"
        + @"|bootstrap-token|cluster-info)($|[-:.])|\.node-password\.k3s$")]
    private static partial Regex ComponentName();
}

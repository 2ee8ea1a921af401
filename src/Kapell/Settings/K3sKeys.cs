namespace Kapell.Cli.Settings;

/// <summary>The keys of k3s' <c>config.yaml</c>, with their counterparts.</summary>
internal static class K3sKeys
{
    private static readonly string[] Same =
    [
        "tls-san", "node-name", "node-ip", "node-label", "node-taint", "cluster-cidr", "service-cidr", "bind-address", "selinux", "v",
        "kubelet-arg", "etcd-arg",
    ];

    private static readonly Dictionary<string, (string Name, string Form)> Renamed = new()
    {
        ["kube-apiserver-arg"] = ("apiserver-arg", "*"),
        ["kube-controller-manager-arg"] = ("controller-manager-arg", "*"),
        ["kube-controller-arg"] = ("controller-manager-arg", "*"),
        ["kube-scheduler-arg"] = ("scheduler-arg", "*"),
        ["kube-proxy-arg"] = ("proxy-arg", "*"),
        ["https-listen-port"] = ("secure-port", "*"),
        ["write-kubeconfig-mode"] = ("kubeconfig-mode", "*"),
        ["write-kubeconfig-group"] = ("kubeconfig-group", "*"),
        ["default-local-storage-path"] = ("local-volumes-dir", "*"),
        ["flannel-iface"] = ("node-interface", "*"),
        ["service-node-port-range"] = ("apiserver-arg", "service-node-port-range=*"),
        ["protect-kernel-defaults"] = ("kubelet-arg", "protect-kernel-defaults=*"),
        ["image-credential-provider-bin-dir"] = ("kubelet-arg", "image-credential-provider-bin-dir=*"),
        ["image-credential-provider-config"] = ("kubelet-arg", "image-credential-provider-config=*"),
        ["snapshotter"] = ("containerd-setting", "cri.containerd.snapshotter=*"),
        ["nonroot-devices"] = ("containerd-setting", "cri.device_ownership_from_security_context=*"),
        ["disable-network-policy"] = ("disable", "network-policies"),
        ["disable-kube-proxy"] = ("disable", "proxy"),
        ["disable-agent"] = ("no-node", "true"),
        ["debug"] = ("v", "4"),
    };

    /// <summary>Keys without a counterpart, each with what holds here. A final <c>*</c> is any text.</summary>
    private static readonly (string Keys, K3sVerdict Verdict, string Reason)[] Others =
    [
        ("cluster-init", K3sVerdict.NotNeeded, "every cluster has a store that more servers can join"),
        ("token token-file agent-token agent-token-file", K3sVerdict.NotNeeded, "kapell invite makes a token for each join"),
        ("secrets-encryption*", K3sVerdict.NotNeeded, "Secrets are always encrypted"),
        ("disable-helm-controller disable-cloud-controller helm-job-image kube-cloud-controller*", K3sVerdict.NotNeeded,
            "there is no such controller"),
        ("flannel-ipv6-masq", K3sVerdict.NotNeeded, "traffic that leaves the cluster is always masqueraded"),
        ("servicelb-namespace", K3sVerdict.NotNeeded, "the load balancer runs no pods"),
        ("tls-san-security", K3sVerdict.NotNeeded, "clients cannot add names to the certificate"),
        ("prefer-bundled-bin pause-image lb-server-port egress-selector-mode supervisor-port apiserver-port", K3sVerdict.NotNeeded,
            "kapell chooses this by itself"),
        ("server", K3sVerdict.NoEquivalent, "run kapell invite on a server, and the kapell join that it prints on this machine"),
        ("data-dir", K3sVerdict.NoEquivalent, "kapell cannot share the folder of k3s; give data-dir an empty one"),
        ("write-kubeconfig", K3sVerdict.NoEquivalent, "the file is DIR/kubeconfig, and kapell kubeconfig prints a copy"),
        ("advertise-address advertise-port", K3sVerdict.NoEquivalent, "the API server advertises node-ip and secure-port"),
        ("node-external-* node-internal-dns flannel-external-ip", K3sVerdict.NoEquivalent,
            "a node has only node-ip; put a public address into tls-san"),
        ("cluster-dns", K3sVerdict.NoEquivalent, "the DNS Service has the tenth address of service-cidr"),
        ("cluster-domain", K3sVerdict.NoEquivalent, "the domain is cluster.local"),
        ("resolv-conf", K3sVerdict.NoEquivalent, "cluster DNS follows /etc/resolv.conf; dns-domain sends single domains elsewhere"),
        ("flannel-backend flannel-conf flannel-cni-conf vpn-auth*", K3sVerdict.NoEquivalent,
            "pods use VXLAN without encryption; give node-interface a VPN's device, or bring a CNI with disable: [cni]"),
        ("etcd-snapshot* etcd-disable-snapshots etcd-s3*", K3sVerdict.NoEquivalent,
            "a backup is made every six hours; kapell backup --help says how to copy it to S3"),
        ("etcd-expose-metrics", K3sVerdict.NoEquivalent, "say etcd-arg: [listen-metrics-urls=http://ADDRESS:2381]"),
        ("supervisor-metrics enable-pprof", K3sVerdict.NoEquivalent, "see metrics-address"),
        ("datastore-* kine-tls cluster-reset*", K3sVerdict.NoEquivalent, "the store is built in; see kapell restore and kapell recover"),
        ("disable-etcd disable-apiserver disable-controller-manager disable-scheduler", K3sVerdict.NoEquivalent,
            "each server runs the whole control plane"),
        ("docker container-runtime-endpoint image-service-endpoint rootless", K3sVerdict.NoEquivalent,
            "a node runs its own containerd, as root"),
        ("embedded-registry system-default-registry disable-default-registry-endpoint airgap-extra-registry", K3sVerdict.NoEquivalent,
            "see registry-mirror, images and pull-images"),
        ("private-registry mirrors configs", K3sVerdict.NoEquivalent, "kapell config --from-k3s reads registries.yaml beside config.yaml"),
        ("with-node-id", K3sVerdict.NoEquivalent, "give each machine a node-name"),
        ("log alsologtostderr vmodule", K3sVerdict.NoEquivalent, "kapell logs shows the logs"),
    ];

    /// <summary>The parts that k3s' <c>disable</c> names, with ours.</summary>
    public static IReadOnlyDictionary<string, string> Parts { get; } = new Dictionary<string, string>
    {
        ["traefik"] = "ingress",
        ["servicelb"] = "loadbalancer",
        ["local-storage"] = "local-path",
        ["coredns"] = "dns",
    };

    /// <summary>Returns our setting for a key, and the form of its value, in which <c>*</c> is the value of k3s.</summary>
    public static (string Name, string Form)? CounterpartOf(string key)
    {
        if (Same.Contains(key))
        {
            return (key, "*");
        }

        return Renamed.TryGetValue(key, out (string, string) counterpart) ? counterpart : null;
    }

    public static (K3sVerdict Verdict, string Reason)? ReasonFor(string key)
    {
        bool Matches(string pattern) => pattern.EndsWith('*') ? key.StartsWith(pattern[..^1], StringComparison.Ordinal) : key == pattern;
        int index = Array.FindIndex(Others, other => other.Keys.Split(' ').Any(Matches));
        return index < 0 ? null : (Others[index].Verdict, Others[index].Reason);
    }

    /// <summary>Says what to write for a key of k3s in our own file. Null for any other key.</summary>
    public static string? Advice(string key)
    {
        if (CounterpartOf(key) is var (name, form))
        {
            return $"this key is k3s'; write {name}: {form.Replace("*", "VALUE", StringComparison.Ordinal)}";
        }

        return ReasonFor(key) is var (_, reason) ? $"this key is k3s'; remove it: {reason}" : null;
    }
}

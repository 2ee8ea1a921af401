namespace Kapell.Cluster.Moving;

/// <summary>Something that add-ons expect of a cluster, and that Kapell lacks or provides only with a setting.</summary>
/// <param name="Pattern">Searched in a <see cref="FlatText"/>.</param>
/// <param name="Message"><c>$1</c> is the pattern's first group.</param>
/// <param name="Unless">The pattern of a setting that removes the obstacle.</param>
internal sealed record AddOnRule(string Pattern, string Message, string? Unless = null);

/// <summary>The rules of <see cref="AddOnCheck"/>. <c>docs/cluster/add-ons.md</c> explains them.</summary>
internal static class AddOnRules
{
    private const string Role = @"node-role\.kubernetes\.io/", OwnPods = @"\.spec\.template\.";

    /// <summary>Rules whose remedy is a change of the object that matches.</summary>
    public static AddOnRule[] OfObjects { get; } =
    [
        new($@"nodeSelector(?:\.|:\s+)({Role}(?!control-plane)[\w-]+)",
            "no node has the label $1 until you add it with kubectl label node"),
        new($@"matchExpressions\.key: ({Role}[\w-]+)", "no node has the label $1 until you add it with kubectl label node",
            Unless: $"key: {Role}control-plane"),
        new($@"nodeSelector\.({Role}control-plane): $", "servers have $1=true; for the empty value, start them with --node-label $1="),
        new(@"(?:nodeSelector\.|key: )((?:[\w.]+\.)?k3s\.(?:cattle\.)?io/[\w-]+|node\.kubernetes\.io/instance-type(?=: k3s))",
            "only k3s sets the label $1; select nodes by another"),
        new(@"runtimeClassName: ""?([a-z][\w-]*)", "no runtime is detected by itself: the RuntimeClass $1 must be among your manifests, "
            + "and its nodes need --runtime with its handler"),
        new(@"(?:127\.0\.0\.1:|localhost:|k8sServicePort\W+|SERVICE_PORT\W+(?:\S*value\W+)?)6444\b",
            "there is no API server at 127.0.0.1:6444; every node has one at 127.0.0.1:6443"),
        new(@"(/var/lib/rancher/k3s|(?<!mountPath: )/etc/rancher|bin/k3s\b|/run/flannel|k3s(?:-agent)?\.service)",
            "$1 belongs to k3s; here the data is in /var/lib/kapell, the settings in /etc/kapell, and the unit is kapell or kapell-node"),
        new(@"hostPath\.path: ((?:/var)?/run/(?:containerd|k3s)/?|/var/lib/containerd\S*)$",
            "$1 is not the folder of this node's containerd; mount its socket /run/containerd/containerd.sock"),
        new(@"/kubelet/pod-resources", "the kubelet does not serve the pod resources API, so devices are not attributed to pods"),
        new(@"\b10\.42\.\d+\.\d+", "it names k3s' pod range; change that, or give the first start --cluster-cidr 10.42.0.0/16"),
        new(@"\b10\.43\.\d+\.\d+", "it names k3s' Service range; change that, or give the first start --service-cidr 10.43.0.0/16"),
        new(@"\btraefik\.kube-system\b", "there is no Service traefik; create kube-system/kapell-ingress, and name that"),
        new(@"^\.spec\.selector\.(?:matchLabels\.)?app\.kubernetes\.io/name: (traefik|ingress-nginx)$",
            "it selects the pods of $1, and the built-in ingress has none; see the Service kapell-ingress and --ingress-metrics-address",
            Unless: OwnPods),
        new(@"^\.spec\.selector\.(?:matchLabels\.)?k8s-app: kube-dns$",
            "it selects DNS pods, and the built-in DNS has none; its metrics are at kube-dns.kube-system:9153", Unless: OwnPods),
        new(@"provisioner: rancher\.io/local-path|name: local-path-config$",
            "Rancher's provisioner is not installed; use the provisioner kapell.io/local-path, and --local-volumes-dir for its folder"),
        new(@"^(?:\.text:)?[ -]*kind: (IngressRoute(?:TCP|UDP)?|TraefikService|TLSStore|TLSOption|ServersTransport)\b",
            "only Traefik serves the kind $1; write an Ingress or an HTTPRoute, or install Traefik"),
        new(@"^(?:\.text:)?[ -]*kind: (HelmChart(?:Config)?)\b",
            "there is no Helm controller for the kind $1; install the chart with helm"),
        new(@"\.(iscsi|fc|flexVolume)\.(?:targetPortal|targetWWNs|wwids|driver):", "the kubelet mounts no $1 volume; use a CSI driver"),
        new(@"(?s)\A(?=.*hostNetwork: true).*?\b(pihole|adguard|blocky|technitium|dnsmasq|unbound)",
            "the built-in DNS holds port 53 on the pods' bridge, so $1 on the host's network must bind named addresses, not 0.0.0.0"),
        new(@"medium: HugePages", "the kubelet mounts no emptyDir of huge pages"),
        new(@"loadBalancerClass: ([\w./-]+)", "the built-in load balancer leaves the class $1 alone; install its controller"),
    ];

    /// <summary>Rules with one remedy for the whole cluster. Each is reported once.</summary>
    public static AddOnRule[] OfCluster { get; } =
    [
        new($@"{Chart("metallb")}|metallb\.(?:io|universe\.tf)/", "MetalLB needs --disable loadbalancer on each server. The built-in "
            + "ingress gets its address through a Service kube-system/kapell-ingress, and also listens on the servers' own"),
        new(@"(?i:svc_enable)\W+(?:\S*value\W+)?true|(?<!//)kube-vip\.io/|kube-vip-cloud|CiliumLoadBalancerIPPool|purelb",
            "this load balancer for Services needs --disable loadbalancer on each server"),
        new(@"cp_enable\W+(?:\S*value\W+)?true", "kube-vip's address needs --tls-san on each server; --virtual-ip replaces it"),
        new(@"loadBalancerIP: \S", "the built-in load balancer ignores loadBalancerIP, and gives the servers' addresses",
            Unless: "metallb|kube-vip|CiliumLoadBalancerIPPool"),
        new(@"externalTrafficPolicy: Local", "the built-in load balancer gives only the servers' addresses, so with "
            + "externalTrafficPolicy: Local the pods must run there", Unless: "metallb|kube-vip|CiliumLoadBalancerIPPool|kapell-ingress"),
        new(@"svccontroller\.k3s\.cattle\.io/(?:enablelb|lbpool)",
            "the built-in load balancer ignores servicelb's labels, and opens each Service on all servers without --disable loadbalancer"),
        new($@"{Chart("longhorn")}|longhornio/longhorn-manager",
            "Longhorn looks for a process named kubelet, and finds none; set csi.kubeletRootDir (KUBELET_ROOT_DIR) to /var/lib/kubelet",
            Unless: @"(?:kubeletRootDir|KUBELET_ROOT_DIR)\W+(?:\S*value\W+)?var/lib/kubelet"),
        new(Chart("cilium|calico|tigera-operator|flannel|kube-ovn"),
            "$1 needs --disable cni on each server, and --disable cni,proxy if it replaces kube-proxy"),
        new(@"toEndpoints\S*k8s-app: kube-dns", "the built-in DNS has no pods for Cilium's policies to select; allow port 53 of the host"),
        new($@"{Chart("multus|multus-cni|rke2-multus|istio-cni|linkerd2-cni")}|kind: NetworkAttachmentDefinition",
            "further CNI plugins are not chained to the built-in network; bring a whole CNI, with --disable cni"),
        new(Chart("kube-prometheus-stack|victoria-metrics-k8s-stack|rancher-pushprox"), "$1 finds no pods of DNS, scheduler, controller "
            + "manager, proxy and etcd; disable those targets, or list their endpoints and set --metrics-address"),
        new(Chart("traefik|ingress-nginx|haproxy-ingress"), "your own $1 competes with the built-in ingress for the default class and "
            + "ports 80 and 443; use --disable ingress, or remove it and lose its global settings"),
        new(@"Corefile: [^$]{0,2000}?kubernetes cluster\.local|k8s-dns-node-cache|charts/coredns|chart: coredns",
            "the built-in DNS reads only coredns-custom; a DNS server of your own needs --disable dns"),
        new(@"rancher/k3s-upgrade|update\.k3s\.io", "this upgrades k3s; remove it, and use kapell upgrade"),
        new(Chart("gpu-operator|nvidia-device-plugin|k8s-device-plugin"), "$1 needs NVIDIA's toolkit on the machine, --runtime nvidia and "
            + "a RuntimeClass; a pod cannot change containerd's configuration"),
        new(@"nvidia\.com/gpu|nvidia-ctk",
            "a GPU needs NVIDIA's toolkit on the machine, --runtime nvidia, and that RuntimeClass for its pods"),
        new($@"{Chart("local-path-provisioner")}|rancher/local-path-provisioner",
            "your own provisioner and the built-in one both define the class local-path; use --disable local-path, or remove it"),
        new(Chart("spegel"), "Spegel cannot change containerd's mirrors; use --registry-mirror"),
        new(@"get\.k3s\.io|INSTALL_K3S_|\bk3sup\b|services\.k3s|k3s_(?:release_)?version|xanmanning\.k3s|k3s[-.](?:ansible|orchestration)",
            "this installs k3s; put its flags into a config.yaml, and translate that with kapell config --from-k3s"),
        new(@"^\.kind: HelmRelease$|\.sources?\.chart: |\.helmCharts\.|\.dependencies\.repository: |\bhelm (?:upgrade|install)\b",
            "charts are not rendered here; also check the output of helm template, or the running cluster"),
    ];

    /// <summary>Matches a name as that of a chart or an image.</summary>
    private static string Chart(string names) =>
        @"(?:\bchart(?:_ref)?\b|\bimage|\brepository|\.url: oci|helmCharts\.name|dependencies\.name|\.resources: https"
        + $@"|\bhelm (?:upgrade|install)[^\n]{{0,200}}?)[ :=""']+(?:\S{{0,200}}/)?({names})(?![\w.-]|/whoami)";
}

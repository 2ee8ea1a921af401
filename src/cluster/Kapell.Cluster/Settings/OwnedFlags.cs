namespace Kapell.Cluster.Settings;

/// <summary>
/// Decides which flags of a component the user may pass, and merges them into the planned ones. A flag that the plan sets is the plan's,
/// unless a list here frees it.
/// </summary>
internal static class OwnedFlags
{
    /// <summary>Planned flags whose value is only a default.</summary>
    private static readonly string[] Replaceable =
    [
        "cipher-suites", "etcd-compaction-interval", "audit-policy-file", "audit-log-path", "audit-log-maxsize", "audit-log-maxbackup",
        "audit-log-maxage", "admission-control-config-file", "kubelet-preferred-address-types", "authorization-mode", "pod-max-pids",
        "evict-for", "healthz-port", "healthz-bind-address", "cluster-dns", "pod-manifest-path", "resolv-conf", "pod-logs-dir",
        "nodeport-addresses", "max-megabytes", "coalesce-leader-renewals", "node-monitor-grace-period", "accept-early-node-certificates",
    ];

    /// <summary>Planned flags to whose value the user's is added.</summary>
    private static readonly string[] Extendable = ["service-account-issuer", "service-account-key-file", "controllers", "host-path-map"];

    /// <summary>
    /// Flags with the reason against them. <c>COMPONENT/</c> limits one to a component, and a final <c>*</c> is any text.
    /// </summary>
    private static readonly (string Names, string Reason)[] Reasons =
    [
        ("help h version write-config-to cleanup", "the component would end at once"),
        ("v", "say --v to kapell itself"),
        ("etcd/config-file kubelet/config kubelet/config-dir proxy/config",
            "such a file and the flags of kapell would overrule each other; give its settings one by one"),
        ("force-new-cluster initial-cluster* discovery* wal-dir", "kapell join, recover and restore manage the store's members and files"),
        ("etcd-prefix etcd-servers-overrides", "backups and restores would miss objects"),
        ("encryption-provider-config*", "kapell certificates rotates these keys, and backups hold them"),
        ("apiserver/anonymous-auth", "joining machines read cluster-info without credentials, and health checks read /readyz"),
        ("node-cidr-mask-size*", "each node has a /24, or a /64 of IPv6"),
        ("rotate-certificates rotate-server-certificates bootstrap-kubeconfig", "kapell renews the node's certificates"),
        ("kubelet/register-node kubelet/enable-server", "kapell waits for the node, and the API server calls it"),
        ("kubelet/authorization-mode", "the kubelet's port gives access to all containers; grant rights with RBAC"),
        ("cluster-domain", "certificates and the DNS server have cluster.local"),
        ("cgroup-driver cgroup-root", "kapell's containerd and kapell down use cgroupfs, below /kubepods"),
        ("node-labels", "use --node-label"), ("register-with-taints", "use --node-taint"), ("registry-auth", "use --registry-auth"),
        ("hostname-override etcd/name", "use --node-name"), ("node-ip advertise-address", "use --node-ip"),
        ("apiserver/bind-address apiserver/bind-loopback kubelet/address", "use --bind-address"),
        ("cluster-cidr", "use --cluster-cidr"), ("service-cluster-ip-range", "use --service-cidr"),
        ("apiserver/secure-port", "use --secure-port"), ("kubelet/port", "use --kubelet-port"),
        ("etcd/listen-client-urls etcd/listen-peer-urls", "use --etcd-port and --etcd-peer-port"), ("keep-voters", "use --voters"),
        ("failover-after", "use --failover-after"),
        ("enable-admission-plugins", "use --enable-admission-plugins"), ("runtime-config", "use --runtime-config"),
        ("seccomp-default", "use --seccomp-default"), ("secure-port metrics-bind-address", "use --metrics-address"),
        ("apiserver/tls-cert-file apiserver/tls-private-key-file", "use --tls-san, or tls-sni-cert-key for a certificate of your own"),
    ];

    /// <param name="planned">The component's command line without the user's flags.</param>
    /// <returns>Null if the user may pass the flag.</returns>
    public static string? WhyRefused(ComponentFlag flag, IEnumerable<string> planned)
    {
        bool Matches(string pattern) => (pattern.Contains('/') ? $"{flag.Part}/{flag.Name}" : flag.Name) is var name
            && (pattern.EndsWith('*') ? name.StartsWith(pattern[..^1], StringComparison.Ordinal) : name == pattern);
        return Array.Find(Reasons, r => r.Names.Split(' ').Any(Matches)).Reason
            ?? (flag.Name == "authorization-mode" && ((string[])["Node", "RBAC"]).Except(flag.Value.Split(',')).Any()
                ? "the components need Node and RBAC in it"
            : flag is { Name: "endpoint-reconciler-type", Value: "single" } ? "other servers may join"
            : planned.Any(p => NameOf(p) == flag.Name) && !Replaceable.Contains(flag.Name) && !Extendable.Contains(flag.Name)
                ? "kapell connects its components and their files with it" : null);
    }

    /// <summary>The user's flags come last, where they win, except for issuers, of which the first signs.</summary>
    public static IReadOnlyList<string> Merge(IReadOnlyList<string> planned, IReadOnlyList<ComponentFlag> own) =>
    [
        .. own.Where(static f => f.Name == "service-account-issuer").Select(static f => f.ToString()),
        .. planned.Where(p => Extendable.Contains(NameOf(p)) || own.All(f => f.Name != NameOf(p))),
        .. own.Where(static f => f.Name != "service-account-issuer").Select(static f => f.ToString()),
    ];

    private static string NameOf(string argument) => argument.TrimStart('-').Split('=')[0];
}

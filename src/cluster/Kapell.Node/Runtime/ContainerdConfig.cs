using System.Security.Cryptography;
using System.Text;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Settings;
using Kapell.Kubelet.Runtime;
using static Kapell.Node.Runtime.ContainerdSetting;

namespace Kapell.Node.Runtime;

/// <summary>The configuration and the environment of a cluster's containerd.</summary>
internal sealed class ContainerdConfig(ClusterLayout layout, NodePrograms programs, RuntimeSettings settings)
{
    public const string PauseImage = "registry.k8s.io/pause:3.10";

    /// <summary>The folders in which the installers of other CNIs put their files.</summary>
    public const string UsualCniPlugins = "/opt/cni/bin", UsualCniSettings = "/etc/cni/net.d";

    private static readonly string[] UnusedPlugins =
    [
        "internal.v1.tracing", "tracing.processor.v1.otlp", "snapshotter.v1.zfs", "snapshotter.v1.btrfs", "snapshotter.v1.devmapper",
        "snapshotter.v1.aufs",
    ];

    /// <summary>The proxy variables for pulls; empty without a proxy. A registry inside the cluster is reached directly.</summary>
    public static Dictionary<string, string> ProxyVariables(Func<string, string?> variable, IEnumerable<string> clusterRanges)
    {
        string Of(string name) => variable(name) is { Length: > 0 } value ? value : variable(name.ToLowerInvariant()) ?? "";
        return Of("HTTP_PROXY").Length + Of("HTTPS_PROXY").Length == 0 ? [] : new()
        {
            ["HTTP_PROXY"] = Of("HTTP_PROXY"),
            ["HTTPS_PROXY"] = Of("HTTPS_PROXY"),
            ["NO_PROXY"] = string.Join(',', clusterRanges.Prepend(Of("NO_PROXY")).Where(static r => r.Length > 0)),
        };
    }

    public Dictionary<string, string> Variables => ProxyVariables(Environment.GetEnvironmentVariable, settings.ClusterRanges);

    /// <summary>The text of <c>config.toml</c>. It holds the passwords of mirrors.</summary>
    public string Toml()
    {
        StringBuilder text = new();
        foreach (IGrouping<string, ContainerdSetting> table in Own().Concat(Runtimes()).Concat(Logins()).Concat(settings.Containerd)
            .GroupBy(static s => s.Key).Select(static same => same.Last()).GroupBy(static s => s.Place.Table)
            .OrderBy(static t => t.Key, StringComparer.Ordinal))
        {
            text.Append(table.Key.Length > 0 ? $"[{table.Key}]\n" : "");
            text.AppendJoin("", table.Select(s => $"{(table.Key.Length > 0 ? "  " : "")}{s.Place.Name} = {s.Value}\n"));
        }

        // A running containerd is adopted only if this text is the same, and it must not keep an earlier proxy.
        return text + (Variables is { Count: > 0 } proxy
            ? $"# proxy {Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(string.Join(' ', proxy.Values))))}\n" : "");
    }

    private static string Bool(bool value) => value ? "true" : "false";

    private IEnumerable<ContainerdSetting> Own()
    {
        // The kernel cannot stack overlayfs on itself, which is what the root folder of a container is.
        string snapshotter = settings.Containerd.LastOrDefault(static s => s.Key == Cri + ".containerd.snapshotter")?.Value.Trim('"')
            ?? (Directory.Exists(layout.Containerd)
                && new DriveInfo(layout.Containerd).DriveFormat.StartsWith("overlay", StringComparison.Ordinal) ? "native" : "overlayfs");
        IEnumerable<string> unused = UnusedPlugins.Where(p => p != "snapshotter.v1." + snapshotter)
            .Select(p => Quote("io.containerd." + p));
        return
        [
            new("version", "2"), new("root", Quote(layout.Containerd + "/root")), new("state", Quote(layout.RunDir + "/state")),
            new("disabled_plugins", $"[{string.Join(", ", unused)}]"), new("grpc.address", Quote(layout.ContainerdSocket)),
            new("metrics.address", Quote("")),

            // At its start, containerd kills each pod whose shim answers late: by default after 5 and 2 s, which a busy machine exceeds.
            new("timeouts.\"io.containerd.timeout.shim.load\"", Quote("15s")),
            new("timeouts.\"io.containerd.timeout.task.state\"", Quote("15s")),

            // Since 2.0 on by default, at one socket for the whole machine: it belongs to the machine's own containerd.
            new("plugins.\"io.containerd.nri.v1.nri\".disable", "true"),
            new(Cri + ".sandbox_image", Quote(PauseImage)), new(Cri + ".disable_tcp_service", "true"),
            new(Cri + ".stream_server_address", Quote("127.0.0.1")), new(Cri + ".stream_server_port", Quote("0")),
            new(Cri + ".disable_apparmor", Bool(!Directory.Exists("/sys/kernel/security/apparmor"))),
            .. OperatingSystem.IsLinux() && CgroupPaths.AreUndelegated ? (ContainerdSetting[])[new(Cri + ".disable_cgroup", "true")] : [],
            new(Cri + ".restrict_oom_score_adj", Bool(!HostFacts.MayLowerOomScore())), new(Cri + ".enable_unprivileged_ports", "true"),
            new(Cri + ".enable_unprivileged_icmp", "true"), new(Cri + ".enable_cdi", "true"),
            new(Cri + ".enable_selinux", Bool(settings.SeLinux)), new(Cri + ".registry.config_path", Quote(RegistryHosts.FolderOf(layout))),
            new(Cri + ".containerd.snapshotter", Quote(snapshotter)),
            new(Cri + ".containerd.default_runtime_name", Quote(settings.DefaultRuntime)),
            new(Cri + ".cni.bin_dir", Quote(settings.HasOwnNetwork ? programs.CniFolder : UsualCniPlugins)),
            new(Cri + ".cni.conf_dir", Quote(settings.HasOwnNetwork ? layout.Cni + "/net.d" : UsualCniSettings)),
            .. settings.ClusterRanges is [var pods, ..] && DualStack.HasIpv6(DualStack.Primary(pods))
                ? (ContainerdSetting[])[new(Cri + ".cni.ip_pref", Quote("ipv6"))] : [], // a pod's first address
        ];
    }

    /// <summary>A handler serves a whole pod, so the sandbox cannot take a faster runtime than its containers.</summary>
    private IEnumerable<ContainerdSetting> Runtimes()
    {
        foreach ((string name, string type,
            string? program) in settings.Runtimes.Prepend(("runc", "io.containerd.runc.v2", programs.Runtime)))
        {
            string table = $"{Cri}.containerd.runtimes.{KeyOf(name)}";
            yield return new(table + ".runtime_type", Quote(type));
            if (program is not null)
            {
                yield return new(table + ".options.SystemdCgroup", "false");
                yield return new(table + ".options.BinaryName", Quote(program));
            }
        }
    }

    /// <summary>The kubelet finds credentials by an image's name, which is not that of its mirror.</summary>
    private IEnumerable<ContainerdSetting> Logins() =>
        from host in settings.Mirrors.Where(_ => settings.AuthFile.Length > 0).Select(static m => m.Url.Authority).Distinct()
        let login = RegistryLogin.Find(settings.AuthFile, host)
        where login is not null
        from field in ((string Name, string Value)[])
            [("username", login.User), ("password", login.Password), ("identitytoken", login.IdentityToken)]
        select new ContainerdSetting($"{Cri}.registry.configs.{Quote(host)}.auth.{field.Name}", Quote(field.Value));
}

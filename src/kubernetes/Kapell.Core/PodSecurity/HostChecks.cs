using System.Globalization;
using System.Text.Json;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Core.PodSecurity;

/// <summary>Pod Security checks for access to the host: namespaces, paths, ports, probes, sysctls and Windows host processes.</summary>
internal static class HostChecks
{
    private static readonly string[] Probed = ["livenessProbe", "readinessProbe", "startupProbe"];
    private static readonly string[] Hooks = ["postStart", "preStop"];

    private static readonly (int From, string Name)[] SafeSysctls =
    [
        (0, "kernel.shm_rmid_forced"), (0, "net.ipv4.ip_local_port_range"), (0, "net.ipv4.tcp_syncookies"),
        (0, "net.ipv4.ping_group_range"),
        (0, "net.ipv4.ip_unprivileged_port_start"), (27, "net.ipv4.ip_local_reserved_ports"), (29, "net.ipv4.tcp_keepalive_time"),
        (29, "net.ipv4.tcp_fin_timeout"), (29, "net.ipv4.tcp_keepalive_intvl"), (29, "net.ipv4.tcp_keepalive_probes"),
        (32, "net.ipv4.tcp_rmem"),
        (32, "net.ipv4.tcp_wmem"), (37, "net.ipv4.tcp_slow_start_after_idle"), (37, "net.ipv4.tcp_notsent_lowat"),
    ];

    public static Violation? Namespaces(PodShape pod)
    {
        string[] shared = [.. new[] { "hostNetwork", "hostPID", "hostIPC" }.Where(n => pod.Spec.Bool(n)).Select(n => n + "=true")];
        return shared.Length == 0 ? null : new Violation("host namespaces", string.Join(", ", shared));
    }

    public static Violation? Paths(PodShape pod)
    {
        string[] bad = [.. pod.Spec.Items("volumes").Where(v => v.Has("hostPath")).Select(v => v.Text("name"))];
        return bad.Length == 0 ? null
            : new Violation("hostPath volumes", $"{CountedNoun.Form(bad.Length, "volume")} {Wording.Quoted(bad)}");
    }

    public static Violation? Ports(PodShape pod)
    {
        static IEnumerable<long> Of(JsonElement container) => container.Items("ports").Select(p => p.Long("hostPort")).Where(p => p != 0);
        List<string> bad = pod.Named(c => Of(c).Any());
        string[] ports = [.. pod.Containers.SelectMany(Of).Select(p => p.ToString(CultureInfo.InvariantCulture)).Distinct()
            .Order(StringComparer.Ordinal)];
        return bad.Count == 0 ? null : new Violation("hostPort",
            $"{Wording.Containers(bad)} {CountedNoun.Form(bad.Count, "uses", "use")} {CountedNoun.Form(ports.Length, "hostPort")} "
                + $"{string.Join(", ", ports)}");
    }

    /// <summary>Forbids probes and lifecycle hooks with a <c>host</c> field, which makes the kubelet connect to other addresses.</summary>
    public static Violation? Probes(PodShape pod)
    {
        static IEnumerable<string> Of(JsonElement container) =>
            Probed.Select(p => container.Get(p)).Concat(Hooks.Select(h => container.Get("lifecycle", h)))
            .SelectMany(h => new[] { h.Get("httpGet").Text("host"), h.Get("tcpSocket").Text("host") }).Where(h => h.Length > 0);
        string[] bad = [.. pod.Named(c => Of(c).Any()).Distinct().Order(StringComparer.Ordinal)];
        string[] hosts = [.. pod.Containers.SelectMany(Of).Distinct().Order(StringComparer.Ordinal)];
        return bad.Length == 0 ? null
            : new Violation("probe or lifecycle host", $"{Wording.Containers(bad)} {CountedNoun.Form(bad.Length, "uses", "use")} "
            + $"{CountedNoun.Form(hosts.Length, "probe or lifecycle host")} {Wording.Quoted(hosts)}");
    }

    public static Violation? Sysctls(PodShape pod, int minor)
    {
        HashSet<string> safe = [.. SafeSysctls.Where(s => s.From <= minor).Select(s => s.Name)];
        string[] bad = [.. pod.Context.Items("sysctls").Select(s => s.Text("name")).Where(n => !safe.Contains(n))];
        return bad.Length == 0 ? null : new Violation("forbidden sysctls", string.Join(", ", bad));
    }

    public static Violation? WindowsProcesses(PodShape pod)
    {
        static bool Is(JsonElement context) => context.Get("windowsOptions").Bool("hostProcess");
        string setters = Wording.Setters(Is(pod.Context), pod.Named(c => Is(c.Get("securityContext"))));
        return setters.Length == 0 ? null
            : new Violation("hostProcess", $"{setters} must not set securityContext.windowsOptions.hostProcess=true");
    }
}

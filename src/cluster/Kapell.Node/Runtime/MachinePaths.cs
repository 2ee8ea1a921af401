using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>
/// The standard paths at which DaemonSets expect a node's files: <c>/var/lib/kubelet</c> for CSI drivers, <c>/var/log</c> for log
/// collectors. Only the cluster in the default data folder, or in an isolated node, gets them.
/// </summary>
internal static class MachinePaths
{
    private const string PodLogs = "/var/log/pods";

    /// <summary>
    /// The standard folder for pod logs; null for other data folders, and if an earlier release keeps its logs in the kubelet's folder.
    /// </summary>
    public static string? LogsOf(ClusterLayout layout) =>
        IsUsual(layout) && !Directory.Exists(Path.Combine(layout.Kubelet, "pod-logs")) ? PodLogs : null;

    /// <summary>
    /// The resolv.conf for pods with <c>dnsPolicy: Default</c>. If <c>/etc/resolv.conf</c> names only systemd-resolved's loopback stub,
    /// which pods cannot reach, this is resolved's file with the upstream servers, as with kubeadm.
    /// </summary>
    internal static string ResolverFile(string settings = "/etc/resolv.conf", string behind = "/run/systemd/resolve/resolv.conf")
    {
        const string Server = "nameserver";
        string[] lines = OptionalFile.ReadLines(settings);
        string[] servers = [.. lines.Where(static l => l.StartsWith(Server, StringComparison.Ordinal))
            .Select(static l => l[Server.Length..].Trim())];
        return servers.Length > 0 && Array.TrueForAll(servers, static s => s is "127.0.0.53" or "127.0.0.54") && File.Exists(behind)
            ? behind : settings;
    }

    /// <summary>
    /// Kubelet flags that give pods this cluster's containerd at the usual sockets. The machine's own files there stay as they are.
    /// </summary>
    public static IEnumerable<string> SocketFlags(ClusterLayout layout) =>
        from run in (string[])["/run", "/var/run"]
        from map in (string[])[$"{layout.ContainerdSocket}:{run}/containerd/containerd.sock", $"{layout.RunDir}:{run}/k3s/containerd"]
        select "--host-path-map=" + map;

    /// <returns>Null for other data folders.</returns>
    [SupportedOSPlatform("linux")]
    public static KubeletLink? LinkOf(ClusterLayout layout) => IsUsual(layout) ? new KubeletLink(layout.Kubelet) : null;

    private static bool IsUsual(ClusterLayout layout) => layout.DataDir == ClusterLayout.ClusterDataDir || layout.IsInNode;
}

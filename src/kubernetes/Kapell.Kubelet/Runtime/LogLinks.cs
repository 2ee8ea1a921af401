using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// Maintains symlinks such as <c>/var/log/containers/web-0_shop_nginx-ID.log</c>, from whose names log collectors read the pod, namespace
/// and container.
/// </summary>
/// <remarks>Kubernetes: pkg/kubelet/kuberuntime/legacy.go</remarks>
internal static class LogLinks
{
    private const int NameMax = 251; // NAME_MAX (255) minus ".log"

    public static void Add(KubeletOptions options, Pod pod, string container, string id, string log)
    {
        if (options.ContainerLinksDir.Length == 0)
        {
            return;
        }

        Directory.CreateDirectory(options.ContainerLinksDir);
        string name = $"{pod.Name}_{pod.Namespace}_{container}";
        name = name[..Math.Min(name.Length, NameMax - id.Length - 1)] + "-" + id;
        string link = Path.Combine(options.ContainerLinksDir, name + ".log");
        File.Delete(link);
        File.CreateSymbolicLink(link, log);
    }

    /// <summary>Deletes the symlinks whose log file no longer exists.</summary>
    public static void RemoveDead(KubeletOptions options)
    {
        if (options.ContainerLinksDir.Length == 0 || !Directory.Exists(options.ContainerLinksDir))
        {
            return;
        }

        foreach (FileInfo link in new DirectoryInfo(options.ContainerLinksDir).EnumerateFiles("*.log"))
        {
            if (link.LinkTarget is { } target && target.StartsWith(options.PodLogsDir + "/", StringComparison.Ordinal)
                && !File.Exists(target))
            {
                link.Delete();
            }
        }
    }
}

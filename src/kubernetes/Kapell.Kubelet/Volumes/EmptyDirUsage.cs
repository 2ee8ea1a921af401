using System.Runtime.Versioning;
using System.Text.Json;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Volumes;

/// <summary>Checks a pod's disk-backed emptyDir volumes against their sizeLimit.</summary>
/// <remarks>Kubernetes: pkg/kubelet/eviction emptyDirLimitEviction</remarks>
[SupportedOSPlatform("linux")]
internal static class EmptyDirUsage
{
    /// <summary>The eviction message if a volume exceeds its limit, else null. The kernel enforces the limit of a tmpfs volume.</summary>
    public static string? Excess(Pod pod, string podDir)
    {
        foreach (JsonElement volume in pod.Spec.Items("volumes"))
        {
            JsonElement source = volume.Get("emptyDir");
            decimal limit = ResourceAmounts.Of(source, "sizeLimit");
            if (limit <= 0 || source.Text("medium") == "Memory")
            {
                continue;
            }

            string name = volume.Text("name");
            string folder = Path.Combine(podDir, "volumes", "kubernetes.io~empty-dir", name);
            if (Directory.Exists(folder) && Bytes(folder) > limit)
            {
                return $"Usage of EmptyDir volume \"{name}\" exceeds the limit \"{source.Text("sizeLimit")}\". ";
            }
        }

        return null;
    }

    private static long Bytes(string folder)
    {
        using OpenFolder open = OpenFolder.Open(folder);
        return open.BytesUsed();
    }
}

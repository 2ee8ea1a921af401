using System.Security.Cryptography;
using System.Text;

namespace Kapell.Kubelet.Csi;

/// <summary>The staging path and a pod's target path of a CSI volume. Drivers rely on upstream's layout.</summary>
/// <param name="Folder">The folder of the pod's record of the volume.</param>
internal sealed record CsiPaths(string Folder, string Stage, string Target)
{
    public static string AllOf(KubeletOptions options, string podUid) =>
        Path.Combine(options.PodDir(podUid), "volumes", "kubernetes.io~csi");

    public static CsiPaths Of(KubeletOptions options, string podUid, string name, string driver, string handle, bool isBlock)
    {
        string folder = Path.Combine(AllOf(options, podUid), name), plugin = Path.Combine(options.RootDir, "plugins/kubernetes.io/csi");
        string hash = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(handle)));
        return isBlock
            ? new(folder, Path.Combine(plugin, "volumeDevices/staging", name), Path.Combine(plugin, "volumeDevices/publish", name, podUid))
            : new(folder, Path.Combine(plugin, driver, hash, "globalmount"), Path.Combine(folder, "mount"));
    }
}

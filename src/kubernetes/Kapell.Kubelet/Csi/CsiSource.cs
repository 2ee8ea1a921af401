using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Kapell.Kubelet.Csi.V1;
using Kapell.Kubelet.Model;
using Kapell.Machinery;
using AccessMode = Kapell.Kubelet.Csi.V1.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Kapell.Kubelet.Csi;

/// <summary>A CSI volume, as described by a PersistentVolume or inline in a pod.</summary>
/// <param name="Name">The folder name on the host: the PersistentVolume's name, or the volume's name in the pod.</param>
/// <param name="Claim">Null for an inline ephemeral volume.</param>
internal sealed record CsiSource(string Name, string Driver, string Handle, JsonElement Spec, IReadOnlyList<string> AccessModes,
    IReadOnlyList<string> MountOptions, KubeObject? Volume,
    KubeObject? Claim)
{
    public bool IsEphemeral => Volume is null;

    public bool IsBlock => Volume?.Spec.Text("volumeMode") == "Block";

    /// <summary>True if the pod names its claim with <c>readOnly</c>.</summary>
    public bool IsClaimedToRead { get; init; }

    public string FileSystem => Spec.Text("fsType");

    public static CsiSource OfVolume(KubeObject volume, KubeObject claim)
    {
        JsonElement csi = volume.Spec.Get("csi");
        return new CsiSource(volume.Name, csi.Text("driver"), csi.Text("volumeHandle"), csi, Texts(volume.Spec, "accessModes"),
            Texts(volume.Spec, "mountOptions"), volume, claim);
    }

    public static CsiSource OfPod(Pod pod, string name, JsonElement csi)
    {
        string handle = "csi-" + Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(pod.Uid + name)));
        return new CsiSource(name, csi.Text("driver"), handle, csi, ["ReadWriteOnce"], [], null, null);
    }

    public VolumeCapability Capability(CsiDriver driver, string group)
    {
        VolumeCapability.Types.MountVolume mount = new() { FsType = FileSystem, VolumeMountGroup = group };
        mount.MountFlags.AddRange(MountOptions);
        AccessMode mode = AccessModes.Contains("ReadWriteMany") ? AccessMode.MultiNodeMultiWriter
            : AccessModes.Contains("ReadOnlyMany")
            ? AccessModes.Contains("ReadWriteOnce") ? AccessMode.MultiNodeSingleWriter : AccessMode.MultiNodeReaderOnly
            : !driver.CountsWriters ? AccessMode.SingleNodeWriter
            : AccessModes.Contains("ReadWriteOncePod") ? AccessMode.SingleNodeSingleWriter : AccessMode.SingleNodeMultiWriter;
        VolumeCapability.Types.AccessMode access = new() { Mode = mode };
        return IsBlock ? new() { Block = new(), AccessMode = access } : new() { Mount = mount, AccessMode = access };
    }

    private static string[] Texts(JsonElement spec, string field) => [.. spec.Items(field).Select(static m => m.GetString() ?? "")];
}

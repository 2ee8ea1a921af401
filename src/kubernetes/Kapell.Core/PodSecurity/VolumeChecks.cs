using System.Text.Json;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Core.PodSecurity;

/// <summary>The Pod Security check for volume types at the restricted level.</summary>
internal static class VolumeChecks
{
    private static readonly string[] Allowed =
        ["configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim", "projected", "secret"];

    private static readonly string[] Restricted =
    [
        "hostPath", "gcePersistentDisk", "awsElasticBlockStore", "gitRepo", "nfs", "iscsi", "glusterfs", "rbd", "flexVolume", "cinder",
        "cephfs", "flocker", "fc",
        "azureFile", "vsphereVolume", "quobyte", "azureDisk", "photonPersistentDisk", "portworxVolume", "scaleIO", "storageos",
    ];

    public static Violation? Types(PodShape pod)
    {
        JsonElement[] bad = [.. pod.Spec.Items("volumes").Where(v => !Allowed.Any(type => v.Has(type)))];
        string[] types = [.. bad.Select(v => Restricted.FirstOrDefault(type => v.Has(type)) ?? "unknown").Distinct()
            .Order(StringComparer.Ordinal)];
        return bad.Length == 0 ? null : new Violation("restricted volume types",
            $"{CountedNoun.Form(bad.Length, "volume")} {Wording.Quoted(bad.Select(v => v.Text("name")))} "
            + $"{CountedNoun.Form(bad.Length, "uses", "use")} "
            + $"{CountedNoun.Form(types.Length, "restricted volume type")} {Wording.Quoted(types)}");
    }
}

using System.Text.Json.Nodes;
using Kapell.Cluster.Objects;
using Kapell.Core.Volumes;
using Kapell.Kubelet.LocalPath;
using Kapell.Machinery;

namespace Kapell.Cluster.Backups;

/// <summary>
/// Points local-path volumes at the data folder that a backup is restored into. The API refuses to change a volume's path, so this is done
/// in the store.
/// </summary>
/// <param name="Folder">The new folder of all volumes.</param>
/// <param name="MovesAll">
/// True for a copy, which must never write into the original's volumes. False moves only those whose files are in the folder: the others
/// may be on other nodes.
/// </param>
internal sealed record VolumeRelocation(string Folder, bool MovesAll)
{
    public const string Provisioner = LocalPathName.Provisioner;

    public static ReadOnlySpan<byte> Prefix => "/registry/persistentvolumes/"u8;

    /// <summary>The node that gets the volumes whose files are in the folder; null leaves each on its node.</summary>
    public string? Node { get; init; }

    /// <summary>The volumes that belong in the folder, but could not be restored. Another backup can fill them there.</summary>
    public IReadOnlySet<string> Failed { get; init; } = new HashSet<string>();

    /// <summary>The nodes that see the folder at another path, as a named cluster's workers do. Their volumes stay as they are.</summary>
    public IReadOnlyList<string> Sharing { get; init; } = [];

    public bool MayMoveAny => MovesAll || Failed.Count > 0
        || (Directory.Exists(Folder) && Directory.EnumerateFileSystemEntries(Folder).Any());

    /// <summary>True if the local-path provisioner made the volume, and its folder still has the volume's name.</summary>
    public static bool IsLocalPath(KubeObject volume) =>
        volume.Annotations.GetValueOrDefault(VolumeAnnotations.ProvisionedBy) == LocalPathName.Provisioner
        && Path.GetFileName(volume.Spec.Get("local").Text("path")) == volume.Name;

    /// <summary>Sets the node affinity in the spec of a local-path volume.</summary>
    public static void TieTo(string node, JsonObject spec)
    {
        foreach (JsonObject hostname in spec.Object("nodeAffinity", "required").Items("nodeSelectorTerms")
            .SelectMany(static term => term.Items("matchExpressions")).Where(static demand => demand.Text("key") != VolumeHold.Key))
        {
            hostname["values"] = new JsonArray(node);
        }
    }

    /// <returns>The new value of a stored PersistentVolume; null if it stays as it is.</returns>
    public byte[]? Move(ReadOnlySpan<byte> stored)
    {
        if (stored is not [(byte)'{', ..])
        {
            return null; // encrypted, or protobuf from another API server
        }

        KubeObject volume = new(stored);
        string path = volume.Spec.Get("local").Text("path"), moved = Path.Combine(Folder, volume.Name);
        bool isHere = Directory.Exists(moved) || Failed.Contains(volume.Name);
        if (!IsLocalPath(volume) || (path == moved && Node is null) || !(MovesAll || isHere))
        {
            return null;
        }

        if (LocalClaims.Of(volume) is { } claim && Sharing.Contains(claim.Node))
        {
            return null;
        }

        JsonObject json = volume.ToNode();
        json.ObjectOrNew("spec").ObjectOrNew("local")["path"] = moved;
        json.Object("metadata", "annotations")?.Remove(VolumeHold.OldCopy);
        if (Node is not null && isHere)
        {
            TieTo(Node, json.ObjectOrNew("spec"));
        }

        return JsonBytes.Of(json);
    }
}

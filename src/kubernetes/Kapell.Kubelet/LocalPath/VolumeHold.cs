using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kubelet.LocalPath;

/// <summary>
/// The mark of a local-path volume whose files a command moves or replaces. It is a requirement in the volume's node affinity that no node
/// meets, so new pods wait unscheduled. Its value is the command's random ID: one that takes the volume over shuts out the former.
/// </summary>
internal static class VolumeHold
{
    public const string Key = "kapell.io/held-by";

    /// <summary>The header with which a command proves to a kubelet that it holds the volume.</summary>
    public const string Header = "Kapell-Volume-Hold";

    /// <summary>The annotation of a volume that names the nodes whose folders of it are outdated, with commas between.</summary>
    public const string OldCopy = "kapell.io/old-copy-on";

    /// <summary>The annotation of a volume with the node from which its files were last moved, a space, and the time.</summary>
    public const string MovedFrom = "kapell.io/moved-from";

    /// <summary>
    /// The annotation of a held volume with the command that restores it together with others. Until that command has ended, the volumes
    /// may have files of different moments.
    /// </summary>
    public const string Restore = "kapell.io/unfinished-restore";

    public const string Hostname = "kubernetes.io/hostname";

    /// <returns>Null if no command holds the volume.</returns>
    public static string? Of(KubeObject volume) => ValuesOf(volume, Key).FirstOrDefault();

    /// <returns>The command of <see cref="Restore"/>; null if the volume is not held by one.</returns>
    public static string? RestoreOf(KubeObject volume) => Of(volume) is null ? null : volume.Annotations.GetValueOrDefault(Restore);

    public static IEnumerable<string> NodesOf(KubeObject volume) => ValuesOf(volume, Hostname);

    public static bool HasOldCopyOn(KubeObject volume, string node) =>
        OldCopiesOf(volume).Contains(node) && !NodesOf(volume).Contains(node);

    /// <summary>A node that is down stays listed, because it may miss any number of moves.</summary>
    public static string[] OldCopiesOf(KubeObject volume) =>
        volume.Annotations.GetValueOrDefault(OldCopy, "").Split(',', StringSplitOptions.RemoveEmptyEntries);

    /// <returns>Null if the volume has never moved from a living node.</returns>
    public static (string Node, DateTimeOffset Time)? LastMoveOf(KubeObject volume) =>
        volume.Annotations.GetValueOrDefault(MovedFrom, "").Split(' ') is [string node, string text]
        && KubeTime.TryParse(text, out DateTimeOffset time) ? (node, time) : null;

    /// <summary>The node affinity of a volume on a node.</summary>
    /// <param name="hold">Null lets pods use the volume.</param>
    public static JsonObject Affinity(string node, string? hold)
    {
        static JsonObject Demand(string key, string value) =>
            new() { ["key"] = key, ["operator"] = "In", ["values"] = new JsonArray(value) };
        JsonArray demands = hold is null ? new(Demand(Hostname, node)) : new(Demand(Hostname, node), Demand(Key, hold));
        JsonArray terms = new(new JsonObject { ["matchExpressions"] = demands });
        return new JsonObject { ["required"] = new JsonObject { ["nodeSelectorTerms"] = terms } };
    }

    private static IEnumerable<string> ValuesOf(KubeObject volume, string key) =>
        from term in volume.Spec.Get("nodeAffinity", "required").Items("nodeSelectorTerms")
        from demand in term.Items("matchExpressions")
        where demand.Text("key") == key
        from value in demand.Items("values")
        select value.ToString();
}

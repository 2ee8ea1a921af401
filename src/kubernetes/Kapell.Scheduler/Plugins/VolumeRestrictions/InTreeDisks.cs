using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.VolumeRestrictions;

/// <summary>The in-tree disks of one pod, indexed so that a comparison with another pod costs only that pod's volumes.</summary>
internal sealed class InTreeDisks
{
    private static readonly (string Kind, string NameField)[] Kinds =
        [("gcePersistentDisk", "pdName"), ("awsElasticBlockStore", "volumeID"), ("iscsi", "iqn"), ("rbd", "image")];

    private readonly Dictionary<(string Kind, string Pool, string Name), HashSet<(string? Monitor, bool IsExclusive)>> _uses = [];

    public bool IsEmpty => _uses.Count == 0;

    public void Reset(KubeObject pod)
    {
        _uses.Clear();
        foreach (Disk disk in DisksOf(pod))
        {
            _uses.TryAdd(disk.Id, []);
            _uses[disk.Id].UnionWith(disk.Monitors.Select(monitor => (monitor, disk.IsExclusive)));
        }
    }

    public bool ConflictWith(KubeObject other) => DisksOf(other).Any(disk => _uses.TryGetValue(disk.Id, out var uses)
        && disk.Monitors.Any(monitor => uses.Contains((monitor, true)) || (disk.IsExclusive && uses.Contains((monitor, false)))));

    private static IEnumerable<Disk> DisksOf(KubeObject pod)
    {
        foreach (JsonElement volume in pod.Spec.Items("volumes"))
        {
            foreach ((string kind, string nameField) in Kinds)
            {
                if (volume.Get(kind) is { ValueKind: JsonValueKind.Object } disk)
                {
                    string pool = disk.Text("pool") is { Length: > 0 } given ? given : "rbd";
                    IEnumerable<string?> monitors = kind == "rbd" ? disk.Items("monitors").Select(static m => m.GetString()) : [null];

                    // Disks can be shared if both pods mount them read-only, except for AWS EBS volumes.
                    bool isExclusive = kind == "awsElasticBlockStore" || !disk.Bool("readOnly");
                    yield return new Disk((kind, pool, disk.Text(nameField)), monitors, isExclusive);
                }
            }
        }
    }

    /// <param name="Monitors">Two RBD images are the same only if they share a Ceph monitor. Other kinds have one null.</param>
    private sealed record Disk((string Kind, string Pool, string Name) Id, IEnumerable<string?> Monitors, bool IsExclusive);
}

using Kapell.Kubelet.Trees;

namespace Kapell.Cluster.Backups;

/// <summary>Notes what the copy of one volume holds and lacks.</summary>
internal sealed class VolumeTally
{
    private long _names;

    public bool HasFiles => _names > 1;

    public Shortfall Shortfall { get; } = new();

    /// <summary>Null for a copy of one moment.</summary>
    public string? WhyUnfrozen { get; private set; }

    /// <summary>Passes on the entries of a copy, which must have exactly the tallies' volumes.</summary>
    /// <exception cref="InvalidDataException">It has others.</exception>
    public static IEnumerable<TreeEntry> Count(IEnumerable<TreeEntry> entries, IReadOnlyDictionary<string, VolumeTally> tallies)
    {
        VolumeTally? current = null;
        foreach (TreeEntry entry in entries)
        {
            current = entry is VolumePart part ? tallies.GetValueOrDefault(part.Volume) : current;
            if (current is null && entry is not Heartbeat)
            {
                throw new InvalidDataException("the archive has files of another volume");
            }

            current?.Add(entry);
            yield return entry;
        }

        if (tallies.Values.Any(static tally => tally._names == 0))
        {
            throw new InvalidDataException("the archive is incomplete");
        }
    }

    private void Add(TreeEntry entry)
    {
        switch (entry)
        {
            case Unfrozen unfrozen:
                WhyUnfrozen = unfrozen.Reason;
                break;
            case Omission omission:
                Shortfall.Add(omission.Reason);
                break;
            case FolderStart or FileEntry or HardLink:
                _names++;
                break;
        }
    }
}

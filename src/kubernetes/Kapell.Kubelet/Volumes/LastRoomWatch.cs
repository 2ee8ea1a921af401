namespace Kapell.Kubelet.Volumes;

/// <summary>Finds the volumes that take the last room of a disk, alone or together, whatever their claims.</summary>
/// <param name="lastRoom">The free bytes that no volume may take.</param>
internal sealed class LastRoomWatch(long lastRoom)
{
    /// <summary>From a verdict to the end of a pod: the 2 s that even a zero grace period leaves, and as much for a busy node.</summary>
    private static readonly TimeSpan StopTakes = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan Window = TimeSpan.FromHours(1);

    /// <summary>The look from which growth counts. It is never older than the last quarter of the room.</summary>
    private Look? _since;
    private Look? _previous;

    /// <summary>The pace at which the disk has lost room between the last two looks.</summary>
    public double BytesPerSecond { get; private set; }

    /// <summary>Call it when the disk has room again.</summary>
    public void Forget() => (_since, _previous) = (null, null);

    /// <param name="sizes">The bytes of each volume that a pod writes to, by its folder.</param>
    /// <param name="now">A monotonic time.</param>
    /// <returns>The folders whose pods must stop.</returns>
    public string[] Find(IReadOnlyDictionary<string, long> sizes, long available, TimeSpan now)
    {
        Look look = new(new Dictionary<string, long>(sizes), available, now);
        (Look since, Look previous) = (_since ?? look, _previous ?? look);
        BytesPerSecond = Math.Max(0, previous.Available - available) / Math.Max(0.05, (now - previous.At).TotalSeconds);
        foreach ((string folder, long bytes) in sizes)
        {
            since.Sizes.TryAdd(folder, bytes);
        }

        Dictionary<string, long> growths = sizes.ToDictionary(static s => s.Key, s => Math.Max(0, s.Value - since.Sizes[s.Key]));
        (long grown, long lost) = (growths.Values.Sum(), since.Available - available);
        bool isLast = available - (BytesPerSecond * StopTakes.TotalSeconds) < lastRoom;
        bool areVolumesTheCause = isLast && grown > available / 4 && grown >= lost / 2;
        bool haveOthersTakenMore = lost - grown > Math.Max(grown, available / 8);
        bool startsAnew = areVolumesTheCause || haveOthersTakenMore || (!isLast && lost > available / 4) || now - since.At > Window;
        (_since, _previous) = (startsAnew ? look : since, look);
        if (!areVolumesTheCause)
        {
            return [];
        }

        // A database that grows slowly beside a runaway keeps running.
        long most = growths.Values.Max();
        return [.. growths.Where(growth => growth.Value > most / 4).Select(static growth => growth.Key)];
    }

    private sealed record Look(Dictionary<string, long> Sizes, long Available, TimeSpan At);
}

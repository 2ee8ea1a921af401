namespace Kapell.SystemTests.Ageing;

/// <summary>The verdict of the ageing run.</summary>
internal static class Growth
{
    // These folders keep the past on purpose, up to limits that an hour does not reach.
    private static readonly string[] Retained =
        [.. new[] { "history", "log", "backups", "etcd" }.Select(static folder => $"disk-KiB /var/lib/kapell/{folder}/")];

    /// <summary>Describes each gauge whose minimum in the last quarter of the samples is far above that in the second.</summary>
    /// <remarks>The first quarter fills caches. A minimum ignores garbage that waits for its collection.</remarks>
    public static IEnumerable<string> Find(IReadOnlyList<Dictionary<string, long>> samples)
    {
        int quarter = samples.Count / 4;
        Assert.True(quarter > 0, $"{samples.Count} samples are too few for a verdict");
        foreach (string gauge in samples[^1].Keys.Except(Retained).Order(StringComparer.Ordinal))
        {
            long early = samples.Skip(quarter).Take(quarter).Min(sample => sample.GetValueOrDefault(gauge));
            long late = samples.TakeLast(quarter).Min(sample => sample.GetValueOrDefault(gauge));
            if (late - early > Tolerance(gauge))
            {
                yield return $"{gauge} grew from {early} to {late}";
            }
        }
    }

    /// <summary>Describes each gauge that stays far above all its values of the first half throughout the last quarter.</summary>
    /// <remarks>This suits samples between which processes restart and pods move, so that each gauge goes up and down.</remarks>
    public static IEnumerable<string> FindDespiteFaults(IReadOnlyList<Dictionary<string, long>> samples)
    {
        foreach (string gauge in samples[^1].Keys.Except(Retained).Order(StringComparer.Ordinal))
        {
            long[] values = [.. samples.Select(sample => sample.GetValueOrDefault(gauge))];
            (long early, long late) = (values.Take(values.Length / 2).Max(), values.TakeLast(values.Length / 4).Min());

            // A sum over all machines varies by a few percent with the places of the pods.
            if (late - early > Math.Max(Tolerance(gauge), early / 10))
            {
                yield return $"{gauge} grew: {string.Join(' ', values)}";
            }
        }
    }

    // In an hour, 90 generations lie between the two quarters, so a leak of one item in each exceeds every tolerance for counts.
    private static long Tolerance(string gauge) => gauge.Split(' ')[0] switch
    {
        "memory-KiB" => 12 * 1024,
        "disk-KiB" => 2 * 1024,
        "keys" => 60, // events expire in batches
        _ => 20,
    };
}

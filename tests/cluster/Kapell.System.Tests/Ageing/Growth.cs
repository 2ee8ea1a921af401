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

    // In an hour, 90 generations lie between the two quarters, so a leak of one item in each exceeds every tolerance for counts.
    private static long Tolerance(string gauge) => gauge.Split(' ')[0] switch
    {
        "memory-KiB" => 12 * 1024,
        "disk-KiB" => 2 * 1024,
        "keys" => 60, // events expire in batches
        _ => 20,
    };
}

namespace Kapell.Scheduler.Plugins.InterPodAffinity;

/// <summary>
/// Weighted pod counts per topology domain. The first few count tables are referenced without copying; further ones are merged, to keep
/// lookups fast.
/// </summary>
internal sealed class DomainCounts
{
    private const int SeparateMax = 4;
    private readonly List<(IReadOnlyDictionary<string, long> Counts, long Weight)> _sums = [];
    private Dictionary<string, long>? _own;

    /// <summary>True if no pod has been counted in any domain.</summary>
    public bool IsEmpty => _own is null && _sums.TrueForAll(static s => s.Counts.Values.All(static n => n == 0));

    public void Add(IReadOnlyDictionary<string, long> counts, long weight)
    {
        if (_sums.Count < SeparateMax)
        {
            _sums.Add((counts, weight));
            return;
        }

        foreach ((string place, long pods) in counts)
        {
            if (pods > 0)
            {
                Add(place, pods * weight);
            }
        }
    }

    public void Add(string place, long amount)
    {
        _own ??= new(StringComparer.Ordinal);
        _own[place] = _own.GetValueOrDefault(place) + amount;
    }

    public long Of(string place)
    {
        long sum = _own?.GetValueOrDefault(place) ?? 0;
        foreach ((IReadOnlyDictionary<string, long> counts, long weight) in _sums)
        {
            sum += counts.TryGetValue(place, out long pods) ? pods * weight : 0;
        }

        return sum;
    }
}

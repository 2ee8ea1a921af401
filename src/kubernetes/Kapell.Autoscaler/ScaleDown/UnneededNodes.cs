namespace Kapell.Autoscaler.ScaleDown;

/// <summary>Tracks since when each node has been unneeded. A single round in which a node is needed resets its timer.</summary>
internal sealed class UnneededNodes
{
    private readonly Dictionary<string, DateTimeOffset> _since = new(StringComparer.Ordinal);

    public void Update(IEnumerable<string> unneeded, DateTimeOffset now)
    {
        HashSet<string> names = [.. unneeded];
        foreach (string needed in _since.Keys.Where(n => !names.Contains(n)).ToArray())
        {
            _since.Remove(needed);
        }

        foreach (string name in names)
        {
            _since.TryAdd(name, now);
        }
    }

    public bool IsFor(string node, TimeSpan time, DateTimeOffset now) =>
        _since.TryGetValue(node, out DateTimeOffset since) && now - since >= time;
}

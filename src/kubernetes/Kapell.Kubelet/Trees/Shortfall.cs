namespace Kapell.Kubelet.Trees;

/// <summary>Counts what the copy of a tree lacks, and keeps the first reason.</summary>
internal sealed class Shortfall
{
    private string? _first;
    private long _count;

    /// <summary>Null if the copy lacks nothing.</summary>
    public string? Summary => _count > 1 ? $"{_first} (and {_count - 1} more)" : _first;

    public void Add(string reason)
    {
        _first ??= reason;
        _count++;
    }
}

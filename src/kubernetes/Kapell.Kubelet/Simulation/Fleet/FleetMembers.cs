namespace Kapell.Kubelet.Simulation.Fleet;

/// <summary>The set of existing simulated nodes, by node number. Thread-safe.</summary>
internal sealed class FleetMembers
{
    private readonly Lock _gate = new(); // guards _numbers
    private readonly SortedSet<int> _numbers = [];

    public int Count
    {
        get
        {
            lock (_gate)
            {
                return _numbers.Count;
            }
        }
    }

    public int[] All()
    {
        lock (_gate)
        {
            return [.. _numbers];
        }
    }

    public bool Has(int number)
    {
        lock (_gate)
        {
            return _numbers.Contains(number);
        }
    }

    public void Add(int number)
    {
        lock (_gate)
        {
            _numbers.Add(number);
        }
    }

    /// <summary>Adds nodes with the lowest free numbers.</summary>
    /// <returns>The numbers of the new nodes.</returns>
    public int[] Grow(int by)
    {
        lock (_gate)
        {
            int[] free = [.. Enumerable.Range(0, _numbers.Count + by).Where(n => !_numbers.Contains(n)).Take(by)];
            _numbers.UnionWith(free);
            return free;
        }
    }

    public bool Remove(int number)
    {
        lock (_gate)
        {
            return _numbers.Remove(number);
        }
    }
}

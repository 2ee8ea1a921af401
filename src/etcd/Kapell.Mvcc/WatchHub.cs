using Kapell.Base;

namespace Kapell.Mvcc;

/// <summary>A watcher of the store. The writer calls it while applying entries, so it must only record the event and return.</summary>
public interface IWatchTarget
{
    /// <summary>Notifies the watcher of a change to a key in its range.</summary>
    /// <param name="position">The change's position in the revision log (<see cref="MvccStore.ReadChange"/>); positions ascend.</param>
    void Offer(long position, bool tombstone);

    /// <summary>Notifies the watcher that its store was replaced; positions in the former store's log are no longer valid.</summary>
    void Moved(MvccStore former, MvccStore store);
}

/// <summary>
/// Dispatches changes to watchers. Watchers of one key are found in a hash table, and so are watchers of a prefix, with one lookup per
/// distinct prefix length. Only other ranges are searched linearly, grouped by range.
/// </summary>
public sealed class WatchHub
{
    private readonly TargetTable _keys = new();
    private readonly TargetTable _prefixes = new();

    /// <summary>How many watched prefixes there are of each length.</summary>
    private readonly SortedDictionary<int, int> _prefixLengths = [];
    private readonly List<RangeGroup> _ranges = [];

    /// <summary>The number of registered watchers.</summary>
    public int Count { get; private set; }

    /// <summary>Registers a watcher of a key or a range.</summary>
    /// <param name="key">The first key. The array is not copied and must not be modified.</param>
    /// <param name="end">The end of the range, as in <see cref="RangeQuery.End"/>; not copied either.</param>
    public void Add(byte[] key, byte[] end, IWatchTarget target)
    {
        Count++;
        if (end.Length == 0)
        {
            _keys.Add(key, target);
        }
        else if (IsPrefix(key, end))
        {
            if (_prefixes.Add(key, target))
            {
                _prefixLengths[key.Length] = _prefixLengths.GetValueOrDefault(key.Length) + 1;
            }
        }
        else if (_ranges.Find(r => r.Is(key, end)) is { } group)
        {
            group.Targets.Add(target);
        }
        else
        {
            _ranges.Add(new RangeGroup(key, end, [target]));
        }
    }

    /// <summary>Unregisters a watcher, which must have been added with the same range.</summary>
    public void Remove(byte[] key, byte[] end, IWatchTarget target)
    {
        Count--;
        if (end.Length == 0)
        {
            _keys.Remove(key, target);
        }
        else if (IsPrefix(key, end))
        {
            if (_prefixes.Remove(key, target) && --_prefixLengths[key.Length] == 0)
            {
                _prefixLengths.Remove(key.Length);
            }
        }
        else
        {
            RangeGroup group = _ranges.Find(r => r.Is(key, end))!;
            Check.That(group.Targets.Remove(target));
            if (group.Targets.Count == 0)
            {
                _ranges.Remove(group);
            }
        }
    }

    internal void Publish(ReadOnlySpan<byte> key, long position, bool tombstone)
    {
        _keys.Publish(key, position, tombstone);
        foreach ((int length, _) in _prefixLengths)
        {
            if (length > key.Length)
            {
                break;
            }

            _prefixes.Publish(key[..length], position, tombstone);
        }

        foreach (RangeGroup group in _ranges)
        {
            if (KeyRange.Contains(group.Key, group.End, key))
            {
                group.Targets.ForEach(t => t.Offer(position, tombstone));
            }
        }
    }

    internal void Moved(MvccStore former, MvccStore store)
    {
        foreach (IWatchTarget target in _keys.All.Concat(_prefixes.All).Concat(_ranges.SelectMany(static r => r.Targets)))
        {
            target.Moved(former, store);
        }
    }

    /// <summary>True if the range is exactly the keys that have <paramref name="key"/> as their prefix.</summary>
    /// <remarks>etcd: client/v3/op.go getPrefix</remarks>
    private static bool IsPrefix(ReadOnlySpan<byte> key, ReadOnlySpan<byte> end)
    {
        int last = key.Length - 1;
        while (last >= 0 && key[last] == 0xFF)
        {
            last--;
        }

        return last >= 0 && end.Length == last + 1 && end[last] == key[last] + 1 && end[..last].SequenceEqual(key[..last]);
    }

    private sealed record RangeGroup(byte[] Key, byte[] End, List<IWatchTarget> Targets)
    {
        public bool Is(ReadOnlySpan<byte> key, ReadOnlySpan<byte> end) => key.SequenceEqual(Key) && end.SequenceEqual(End);
    }

    /// <summary>Watchers by key or prefix. A single watcher, the usual case, is stored directly; several share a list.</summary>
    private sealed class TargetTable
    {
        private readonly Dictionary<byte[], object> _targets = new(BytesComparer.Instance);
        private readonly Dictionary<byte[], object>.AlternateLookup<ReadOnlySpan<byte>> _bySpan;

        public TargetTable() => _bySpan = _targets.GetAlternateLookup<ReadOnlySpan<byte>>();

        public IEnumerable<IWatchTarget> All => _targets.Values.SelectMany(static v => v as IEnumerable<IWatchTarget> ?? [(IWatchTarget)v]);

        /// <summary>Adds a watcher; true if it is the first for this key or prefix.</summary>
        public bool Add(byte[] bytes, IWatchTarget target)
        {
            if (_targets.TryAdd(bytes, target))
            {
                return true;
            }

            if (_targets[bytes] is not List<IWatchTarget> list)
            {
                _targets[bytes] = list = [(IWatchTarget)_targets[bytes]];
            }

            list.Add(target);
            return false;
        }

        /// <summary>Removes a watcher; true if it was the last for this key or prefix.</summary>
        public bool Remove(byte[] bytes, IWatchTarget target)
        {
            object there = _targets[bytes];
            if (there is List<IWatchTarget> list)
            {
                Check.That(list.Remove(target));
                if (list.Count > 0)
                {
                    return false;
                }
            }
            else
            {
                Check.That(ReferenceEquals(there, target));
            }

            _targets.Remove(bytes);
            return true;
        }

        public void Publish(ReadOnlySpan<byte> bytes, long position, bool tombstone)
        {
            if (_targets.Count == 0 || !_bySpan.TryGetValue(bytes, out object? there))
            {
                return;
            }

            if (there is List<IWatchTarget> list)
            {
                foreach (IWatchTarget target in list)
                {
                    target.Offer(position, tombstone);
                }
            }
            else
            {
                ((IWatchTarget)there).Offer(position, tombstone);
            }
        }
    }
}

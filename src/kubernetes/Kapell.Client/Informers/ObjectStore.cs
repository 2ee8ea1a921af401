using Kapell.Machinery;

namespace Kapell.Client.Informers;

/// <summary>
/// An informer's cache: objects by key, with indexes. Any thread may read; each call sees a consistent state, which may change between
/// calls. Only the informer's loop writes.
/// </summary>
public sealed class ObjectStore
{
    private readonly Lock _gate = new(); // guards all fields below
    private readonly Dictionary<ObjectKey, KubeObject> _objects = [];
    private readonly Dictionary<string, Index> _indexes = new(StringComparer.Ordinal);

    /// <summary>The number of cached objects.</summary>
    public int Count
    {
        get
        {
            lock (_gate)
            {
                return _objects.Count;
            }
        }
    }

    /// <summary>Returns the cached object with this key, or null.</summary>
    public KubeObject? Get(ObjectKey key)
    {
        lock (_gate)
        {
            return _objects.GetValueOrDefault(key);
        }
    }

    /// <summary>Returns all cached objects.</summary>
    public IReadOnlyList<KubeObject> List()
    {
        lock (_gate)
        {
            return [.. _objects.Values];
        }
    }

    /// <summary>Returns the cached objects of a namespace.</summary>
    public IReadOnlyList<KubeObject> List(string ns)
    {
        lock (_gate)
        {
            return [.. _objects.Values.Where(o => o.Namespace == ns)];
        }
    }

    /// <summary>The objects for which the named index function gave this value.</summary>
    public IReadOnlyList<KubeObject> ByIndex(string index, string value)
    {
        lock (_gate)
        {
            return _indexes[index].Keys.TryGetValue(value, out HashSet<ObjectKey>? keys) ? [.. keys.Select(k => _objects[k])] : [];
        }
    }

    /// <summary>The values of the named index that at least one object has.</summary>
    public IReadOnlyList<string> IndexValues(string index)
    {
        lock (_gate)
        {
            return [.. _indexes[index].Keys.Keys];
        }
    }

    /// <summary>Adds an index. A second index of the same name is ignored, so each user of a shared informer may add it.</summary>
    public void AddIndex(string name, Func<KubeObject, IEnumerable<string>> values)
    {
        lock (_gate)
        {
            if (_indexes.ContainsKey(name))
            {
                return;
            }

            Index index = new(values);
            foreach (KubeObject o in _objects.Values)
            {
                index.Put(null, o);
            }

            _indexes.Add(name, index);
        }
    }

    /// <summary>Packs the objects that were not read since the last call.</summary>
    internal void Shrink()
    {
        foreach (KubeObject o in List())
        {
            o.ShrinkIfUnread();
        }
    }

    internal KubeObject? Put(KubeObject value)
    {
        lock (_gate)
        {
            _objects.TryGetValue(value.Key, out KubeObject? old);
            _objects[value.Key] = value;
            foreach (Index index in _indexes.Values)
            {
                index.Put(old, value);
            }

            return old;
        }
    }

    internal KubeObject? Remove(ObjectKey key)
    {
        lock (_gate)
        {
            if (!_objects.Remove(key, out KubeObject? old))
            {
                return null;
            }

            foreach (Index index in _indexes.Values)
            {
                index.Remove(old);
            }

            return old;
        }
    }

    private sealed class Index(Func<KubeObject, IEnumerable<string>> values)
    {
        public Dictionary<string, HashSet<ObjectKey>> Keys { get; } = new(StringComparer.Ordinal);

        public void Put(KubeObject? old, KubeObject now)
        {
            IEnumerable<string> wanted = values(now);
            if (old is not null)
            {
                if (values(old).SequenceEqual(wanted))
                {
                    return;
                }

                Remove(old);
            }

            foreach (string value in wanted)
            {
                if (!Keys.TryGetValue(value, out HashSet<ObjectKey>? keys))
                {
                    Keys.Add(value, keys = []);
                }

                keys.Add(now.Key);
            }
        }

        public void Remove(KubeObject o)
        {
            foreach (string value in values(o))
            {
                if (Keys.TryGetValue(value, out HashSet<ObjectKey>? keys) && keys.Remove(o.Key) && keys.Count == 0)
                {
                    Keys.Remove(value);
                }
            }
        }
    }
}

using Kapell.Machinery;
using Kapell.Story.History;

namespace Kapell.Story.Watching;

/// <summary>
/// Turns objects into history records. It knows the last recorded state of each object, and so records only changes: no heartbeats, and
/// nothing for an unchanged object in a list. Safe for concurrent use.
/// </summary>
internal sealed class Recorder(HistoryFolder history, TimeProvider time)
{
    /// <summary>
    /// The writer of a deletion that happened during a gap. Its revision is unknown too: the record has the earliest possible.
    /// </summary>
    private static readonly Writer Unseen = Writer.Unknown with { User = "?" };

    private readonly Lock _lock = new(); // guards the fields below and the order of records
    private readonly Dictionary<GroupResource, Dictionary<string, State>> _known = []; // by KeyOf
    private HashSet<(GroupResource, string)> _uncopied = []; // the objects that the snapshot in progress still lacks

    /// <summary>The resources that have objects.</summary>
    public IReadOnlyList<GroupResource> Resources
    {
        get
        {
            lock (_lock)
            {
                return [.. _known.Where(static r => r.Value.Count > 0).Select(static r => r.Key)];
            }
        }
    }

    /// <summary>Loads the last recorded states from the history, so that a restart writes no copy of them.</summary>
    public void Resume()
    {
        Dictionary<ObjectPlace, (StoryRecord Record, State State)> newest = [];
        foreach (StoryRecord record in history.NewestBlocks(static _ => true).SelectMany(static b => b.Read(null, static _ => true)))
        {
            if (!newest.TryGetValue(record.Place, out (StoryRecord Record, State State) last) || !record.IsOlderThan(last.Record))
            {
                newest[record.Place] = (record with { Document = default }, new State(record.Revision, HashOf(record.Document),
                    !HiddenObject.IsHidden(record.Document.Span) ? null
                        : [.. HiddenObject.Of(record.Document.Span).Values.Select(static v => new HiddenValue(v.Key, 0, v.Value))]));
            }
        }

        lock (_lock)
        {
            foreach ((StoryRecord record, State state) in newest.Values.Where(static n => n.Record.Kind != RecordKind.Deleted))
            {
                StatesOf(ResourceOf(record))[KeyOf(record)] = state;
            }
        }
    }

    /// <summary>Records a watch event.</summary>
    public void Add(WatchedResource resource, KubeObject value, RecordKind kind) => Add(resource, value, kind, isListed: false);

    /// <summary>Records an object of a list, if it differs from its last recorded state.</summary>
    /// <param name="ifUnknown">The kind of record for an object without a recorded state.</param>
    public void AddListed(WatchedResource resource, KubeObject value, RecordKind ifUnknown) =>
        Add(resource, value, ifUnknown, isListed: true);

    /// <summary>Records the deletion of the objects that a complete list lacks.</summary>
    /// <param name="listed">The uid of each listed object.</param>
    public void DeleteUnlisted(GroupResource resource, IReadOnlyDictionary<ObjectKey, string> listed)
    {
        HashSet<string> gone;
        lock (_lock)
        {
            gone = [.. StatesOf(resource).Keys.Except(listed.Select(static l => KeyOf(l.Value, l.Key.Namespace, l.Key.Name)))];
        }

        uint[] hashes = [.. gone.Append("").Select(static uid => ObjectPlace.HashOf(uid))];
        foreach (StoryRecord record in gone.Count == 0 ? [] : history.NewestBlocks(head => hashes.Any(head.MayHold))
            .SelectMany(b => b.Read(null, r => ResourceOf(r) == resource && gone.Contains(KeyOf(r)))))
        {
            lock (_lock)
            {
                // An object with the same name has replaced this one in the history already, as a creation.
                if (IsLast(record) && Forget(resource, KeyOf(record))
                    && !listed.ContainsKey(new ObjectKey(record.Place.Namespace, record.Place.Name)))
                {
                    history.Add(record with
                    {
                        Kind = RecordKind.Deleted, Revision = record.Revision + 1, At = time.GetUtcNow(), Writer = Unseen,
                    });
                }
            }
        }
    }

    /// <summary>Starts a file with the last state of every object, copied from the older files while changes go on.</summary>
    /// <exception cref="IOException">The snapshot cannot be written, or the older files have lost a state.</exception>
    public void WriteSnapshot(CancellationToken cancellation)
    {
        lock (_lock)
        {
            history.Flush(all: true);
            history.BeginFile();
            _uncopied = [.. _known.SelectMany(static r => r.Value.Keys.Select(key => (r.Key, key)))];
        }

        foreach (StoryRecord record in history.NewestBlocks(static _ => true).SelectMany(b => b.Read(null, IsLast)))
        {
            cancellation.ThrowIfCancellationRequested();
            lock (_lock)
            {
                if (_uncopied.Remove((ResourceOf(record), KeyOf(record))))
                {
                    history.Add(record with { Kind = RecordKind.Present, At = time.GetUtcNow(), Writer = Writer.Unknown });
                }
            }
        }

        lock (_lock)
        {
            if (_uncopied.Count > 0)
            {
                throw new IOException($"the history's files lack {_uncopied.Count} objects");
            }

            _uncopied = [];
            history.CompleteFile();
        }
    }

    private void Add(WatchedResource resource, KubeObject value, RecordKind kind, bool isListed)
    {
        ReadOnlyMemory<byte> document = CleanObject.Of(value, resource.ApiVersion, resource.Kind);
        HiddenObject? hidden = resource.HidesValues ? HiddenObject.Of(document.Span) : null;
        document = hidden is null ? EnvPasswords.Remove(document) : document;
        long revision = long.TryParse(value.ResourceVersion, out long parsed) ? parsed : 0;
        (GroupResource type, string key) = (resource.Resource.GroupResource, KeyOf(value.Uid, value.Namespace, value.Name));
        lock (_lock)
        {
            Dictionary<string, State> states = StatesOf(type);
            State? last = states.TryGetValue(key, out State known) ? known : null;
            HiddenValue[]? values = hidden is null ? null : Mark(hidden, last, revision, kind == RecordKind.Added);
            document = hidden is null ? document : hidden.Write(values!.Select(static v => (v.Path, v.Mark))); // set with hidden
            int hash = HashOf(document);
            if (hash == last?.Hash && (isListed || kind == RecordKind.Modified))
            {
                states[key] = known with { Values = values };
                return;
            }

            // The same revision has another document if the resource's version or encryption has changed.
            kind = !isListed || last is null ? kind : revision == known.Revision ? RecordKind.Present : RecordKind.Modified;
            _ = Forget(type, key);
            if (kind != RecordKind.Deleted)
            {
                states[key] = new State(revision, hash, values);
            }

            history.Add(new StoryRecord
            {
                Kind = kind, Revision = revision, At = time.GetUtcNow(), Uid = value.Uid, Generation = value.Generation,
                Place = new ObjectPlace(type.Group, type.Resource, value.Namespace, value.Name),
                Related = [.. value.Metadata.Items("ownerReferences").Select(static o => o.Text("uid"))
                    .Append(value.Root.Get("involvedObject").Text("uid")).Where(static u => u.Length > 0)],
                Writer = kind == RecordKind.Present ? Writer.Unknown : WriterLookup.Of(value), Document = document,
            });
        }
    }

    /// <summary>Gives each hidden value its mark (see <see cref="HiddenObject"/>).</summary>
    private static HiddenValue[] Mark(HiddenObject hidden, State? last, long revision, bool isCreated)
    {
        Dictionary<string, HiddenValue>? before = last?.Values?.ToDictionary(static v => v.Path, StringComparer.Ordinal);
        long MarkOf(string path, long digest) => before is null ? isCreated && last is null ? revision : -revision
            : !before.TryGetValue(path, out HiddenValue old) ? revision
            : old.Digest == digest || revision == last?.Revision ? old.Mark
            : old.Digest == 0 ? -revision : revision;
        return [.. hidden.Values.Select(v => new HiddenValue(v.Key, v.Value, MarkOf(v.Key, v.Value)))];
    }

    private bool IsLast(StoryRecord record)
    {
        lock (_lock)
        {
            return record.Kind != RecordKind.Deleted && StatesOf(ResourceOf(record)).TryGetValue(KeyOf(record), out State state)
                && state.Revision == record.Revision && state.Hash == HashOf(record.Document);
        }
    }

    private bool Forget(GroupResource resource, string key)
    {
        _uncopied.Remove((resource, key));
        return StatesOf(resource).Remove(key);
    }

    private Dictionary<string, State> StatesOf(GroupResource resource) =>
        _known.TryGetValue(resource, out Dictionary<string, State>? states) ? states : _known[resource] = new(StringComparer.Ordinal);

    private static GroupResource ResourceOf(StoryRecord record) => new(record.Place.Group, record.Place.Resource);

    private static string KeyOf(StoryRecord record) => KeyOf(record.Uid, record.Place.Namespace, record.Place.Name);

    /// <summary>Identifies an object by its uid, which objects of aggregated API servers may lack.</summary>
    private static string KeyOf(string uid, string ns, string name) => uid.Length > 0 ? uid : $"{ns}/{name}";

    private static int HashOf(ReadOnlyMemory<byte> document)
    {
        HashCode hash = default;
        hash.AddBytes(document.Span);
        return hash.ToHashCode();
    }

    /// <summary>The last recorded state of an object.</summary>
    /// <param name="Values">Null unless the object's values are hidden.</param>
    private readonly record struct State(long Revision, int Hash, HiddenValue[]? Values);

    /// <param name="Digest">0 if this process has not seen the value.</param>
    private readonly record struct HiddenValue(string Path, long Digest, long Mark);
}

using Kapell.Story.History;

namespace Kapell.Story.Answers;

/// <summary>
/// Finds the newest writes in a time range, and the state before each. It searches backwards, so that its cost depends on the size of the
/// result, not on the length of the history.
/// </summary>
internal sealed class WriteSearch
{
    private static readonly HashSet<uint> People = [BlockHead.PersonHash];
    private readonly IReadOnlyList<IBlock> _blocks;
    private readonly Scope _scope;
    private readonly DateTimeOffset _since, _until;
    private readonly HashSet<ObjectPlace> _places = [];
    private readonly int _first; // index of the oldest block with a matching write

    /// <param name="blocks">The blocks to search, oldest first.</param>
    /// <param name="since">The start of the range, exclusive.</param>
    /// <param name="isNet">True applies the limit to objects, and finds all their writes in the range. False applies it to writes.</param>
    public WriteSearch(IReadOnlyList<IBlock> blocks, Scope scope, DateTimeOffset since, DateTimeOffset until, int limit, bool isNet)
    {
        (_blocks, _scope, _since, _until, _first) = (blocks, scope, since, until, blocks.Count);
        int count = 0;
        for (int i = blocks.Count - 1; i >= 0 && count < limit; i--)
        {
            IReadOnlyList<StoryRecord> writes = blocks[i].Last > since ? blocks[i].Read(scope.OnlyPeople ? People : null, IsWrite) : [];
            for (int j = writes.Count - 1; j >= 0 && count < limit; j--)
            {
                count += _places.Add(writes[j].Place) || !isNet ? 1 : 0;
                _first = i;
            }
        }

        IsWhole = count < limit;
        if (isNet || IsWhole)
        {
            _first = blocks.TakeWhile(b => b.Last <= since).Count();
        }
    }

    /// <summary>False if the search ended at its limit: there may be earlier writes.</summary>
    public bool IsWhole { get; }

    /// <summary>The writes that were found, oldest first. A few older ones of the same objects may precede them.</summary>
    public IEnumerable<Transition> Transitions()
    {
        HashSet<uint> hashes = [.. _places.Select(static p => p.Hash)];
        Dictionary<ObjectPlace, StoryRecord> before = StatesBefore();
        foreach (StoryRecord record in _blocks.Skip(_first).SelectMany(b => b.Read(hashes, r => _places.Contains(r.Place) && IsInScope(r))))
        {
            before.TryGetValue(record.Place, out StoryRecord? last);
            if (last is not null && record.IsOlderThan(last))
            {
                continue;
            }

            before[record.Place] = record;
            if (last is not null && ((record.OwnsRevision && record.Revision == last.Revision && record.Uid == last.Uid)
                || (record.Kind == RecordKind.Present && Same(last, record))))
            {
                continue; // the same state again, from a snapshot
            }

            if (IsAnswer(record) && (record.Kind != RecordKind.Present || last is not null || _scope.IsOne))
            {
                yield return new Transition(last, record, record);
            }
        }
    }

    private Dictionary<ObjectPlace, StoryRecord> StatesBefore()
    {
        Dictionary<ObjectPlace, StoryRecord> states = [];
        HashSet<ObjectPlace> missing = [.. _places];
        HashSet<uint> hashes = [.. missing.Select(static p => p.Hash)];
        for (int i = _first - 1; i >= 0 && missing.Count > 0; i--)
        {
            IReadOnlyList<StoryRecord> found = _blocks[i].Read(hashes, r => missing.Contains(r.Place) && IsInScope(r));
            foreach (StoryRecord record in found.Where(r => !states.TryGetValue(r.Place, out StoryRecord? last) || !r.IsOlderThan(last)))
            {
                states[record.Place] = record;
                missing.Remove(record.Place);
            }

            hashes = found.Count > 0 ? [.. missing.Select(static p => p.Hash)] : hashes; // rebuilt, because two objects may share a hash
        }

        return states;
    }

    private bool IsInScope(StoryRecord record) => record.At <= _until && _scope.Wants(record);

    private bool IsWrite(StoryRecord record) =>
        IsInScope(record) && IsAnswer(record) && (record.Kind != RecordKind.Present || _scope.IsOne);

    // Skip deletions of Events: they expire after an hour, and have no author.
    private bool IsAnswer(StoryRecord record) => record.At > _since && (!_scope.OnlyPeople || record.Writer.IsPerson)
        && record is not { Kind: RecordKind.Deleted, Place: { Group: "", Resource: "events" } };

    private static bool Same(StoryRecord one, StoryRecord other) => one.Document.Span.SequenceEqual(other.Document.Span);
}

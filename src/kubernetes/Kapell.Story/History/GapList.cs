namespace Kapell.Story.History;

/// <summary>The gaps of the history. Safe for concurrent use.</summary>
internal sealed class GapList(TimeProvider time)
{
    private const int KeptMax = 1000;
    private const int ReportedMax = 20; // an answer carries them in an HTTP header
    private const int NamesMax = 3;
    private static readonly TimeSpan JoinedWithin = TimeSpan.FromSeconds(10);
    private readonly Lock _lock = new(); // guards the fields below
    private List<Gap> _gaps = [];
    private bool _hasChanged;

    /// <summary>Adds a gap, or extends an adjacent one of the same cause and resource.</summary>
    public void Add(Gap gap)
    {
        lock (_lock)
        {
            int same = _gaps.FindLastIndex(g => g.Cause == gap.Cause && g.Resource == gap.Resource && Touch(g, gap));
            if (same >= 0)
            {
                _gaps[same] = Join(_gaps[same], gap);
            }
            else
            {
                _gaps.Add(gap);
                _gaps = _gaps.Count > KeptMax ? Shorten(_gaps, KeptMax / 2) : _gaps;
            }

            _hasChanged = true;
        }
    }

    /// <summary>Returns the start of a resource's open gap, or null.</summary>
    /// <param name="resource">Empty for the gaps that concern all resources.</param>
    public DateTimeOffset? OpenSince(string resource)
    {
        lock (_lock)
        {
            return _gaps.Where(g => g.Until is null && g.Resource == resource).Min(static g => (DateTimeOffset?)g.From);
        }
    }

    /// <summary>Ends the open gaps whose resource matches.</summary>
    public void Close(Func<string, bool> resource)
    {
        lock (_lock)
        {
            for (int i = 0; i < _gaps.Count; i++)
            {
                if (_gaps[i].Until is null && resource(_gaps[i].Resource))
                {
                    (_gaps[i], _hasChanged) = (_gaps[i] with { Until = time.GetUtcNow() }, true);
                }
            }
        }
    }

    /// <summary>Returns the gaps that overlap a time range, oldest first. Simultaneous gaps with one cause are joined.</summary>
    /// <param name="resource">Empty for all resources.</param>
    public IReadOnlyList<Gap> Between(DateTimeOffset since, DateTimeOffset until, string group, string resource)
    {
        string[] names = ["", Gap.NameOf(group, resource), Gap.NameOf(group, "*")];
        List<(Gap Gap, SortedSet<string> Names)> joined = [];
        lock (_lock)
        {
            foreach (Gap gap in _gaps.Where(g => g.From < until && !(g.Until <= since))
                .Where(g => resource.Length == 0 || names.Contains(g.Resource)).OrderBy(static g => g.From))
            {
                int same = joined.FindLastIndex(j => j.Gap.Cause == gap.Cause && Touch(j.Gap, gap));
                if (same < 0)
                {
                    joined.Add((gap, new SortedSet<string>(StringComparer.Ordinal) { gap.Resource }));
                    continue;
                }

                joined[same].Names.Add(gap.Resource);
                joined[same] = (Join(joined[same].Gap, gap), joined[same].Names);
            }
        }

        return Shorten([.. joined.Select(static j => j.Gap with
        {
            Resource = string.Join(", ", j.Names.Take(NamesMax)) + (j.Names.Count > NamesMax ? ", ..." : ""),
        })], ReportedMax);
    }

    /// <summary>Drops the gaps that ended before the history begins.</summary>
    public void DropBefore(DateTimeOffset begin)
    {
        lock (_lock)
        {
            _hasChanged |= _gaps.RemoveAll(g => g.Until <= begin) > 0;
        }
    }

    /// <summary>Returns all gaps, and whether they have changed since the last call.</summary>
    public (Gap[] Gaps, bool HasChanged) Take()
    {
        lock (_lock)
        {
            bool hasChanged = _hasChanged;
            _hasChanged = false;
            return ([.. _gaps], hasChanged);
        }
    }

    /// <summary>Replaces the oldest closed gaps by one that spans them.</summary>
    private static List<Gap> Shorten(List<Gap> gaps, int count)
    {
        Gap[] oldest = [.. gaps.Where(static g => g.Until is not null).OrderBy(static g => g.From).Take(gaps.Count - count + 1)];
        return oldest.Length < 2 ? gaps : [oldest.Aggregate(Join) with { Cause = Gap.Several, Resource = "" }, .. gaps.Except(oldest)];
    }

    private static bool Touch(Gap one, Gap other) => !(one.From - other.Until > JoinedWithin) && !(other.From - one.Until > JoinedWithin);

    private static Gap Join(Gap one, Gap other) => one with
    {
        From = one.From < other.From ? one.From : other.From,
        Until = one.Until is null || other.Until is null ? null : one.Until > other.Until ? one.Until : other.Until,
    };
}

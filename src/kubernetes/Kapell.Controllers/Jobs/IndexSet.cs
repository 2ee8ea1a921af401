using System.Globalization;
using System.Text;

namespace Kapell.Controllers.Jobs;

/// <summary>
/// A set of completion indexes in a Job's text format, such as <c>0,2-5,7</c>. It stores ranges, because a few characters can name two
/// billion indexes. Pure.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/job/indexed_job_utils.go</remarks>
internal sealed class IndexSet
{
    private readonly List<(int First, int Last)> _ranges = []; // sorted, disjoint and never adjacent

    public long Count => _ranges.Sum(r => (long)r.Last - r.First + 1);

    /// <summary>
    /// Parses the text format, dropping invalid parts and indexes at or above <paramref name="completions"/>, which may have been lowered.
    /// </summary>
    public static IndexSet Parse(string text, long completions)
    {
        List<(int First, int Last)> parts = [];
        foreach (string part in text.Split(',', StringSplitOptions.RemoveEmptyEntries))
        {
            int dash = part.IndexOf('-', StringComparison.Ordinal);
            if (Number(dash < 0 ? part : part[..dash], out int first) && Number(dash < 0 ? part : part[(dash + 1)..], out int last)
                && first <= last && first < completions)
            {
                parts.Add((first, (int)Math.Min(last, completions - 1)));
            }
        }

        IndexSet set = new();
        foreach ((int first, int last) in parts.Order())
        {
            if (set._ranges.Count > 0 && first <= (long)set._ranges[^1].Last + 1)
            {
                set._ranges[^1] = (set._ranges[^1].First, Math.Max(last, set._ranges[^1].Last));
            }
            else
            {
                set._ranges.Add((first, last));
            }
        }

        return set;
    }

    public bool Contains(int index) => Find(index) >= 0;

    public void Add(int index)
    {
        int at = Find(index);
        if (at >= 0)
        {
            return;
        }

        at = ~at;
        bool joinsBefore = at > 0 && _ranges[at - 1].Last == index - 1;
        bool joinsAfter = at < _ranges.Count && _ranges[at].First == index + 1L;
        if (joinsBefore && joinsAfter)
        {
            _ranges[at - 1] = (_ranges[at - 1].First, _ranges[at].Last);
            _ranges.RemoveAt(at);
        }
        else if (joinsBefore)
        {
            _ranges[at - 1] = (_ranges[at - 1].First, index);
        }
        else if (joinsAfter)
        {
            _ranges[at] = (index, _ranges[at].Last);
        }
        else
        {
            _ranges.Insert(at, (index, index));
        }
    }

    /// <summary>The lowest index from <paramref name="from"/> on that is not in the set.</summary>
    public long NextFree(long from) => from <= int.MaxValue && Find((int)from) is >= 0 and var at ? _ranges[at].Last + 1L : from;

    /// <summary>Returns the size of the intersection with another set.</summary>
    public long CountCommon(IndexSet other)
    {
        long common = 0;
        for (int a = 0, b = 0; a < _ranges.Count && b < other._ranges.Count;)
        {
            long first = Math.Max(_ranges[a].First, other._ranges[b].First), last = Math.Min(_ranges[a].Last, other._ranges[b].Last);
            common += Math.Max(0, last - first + 1);
            if (_ranges[a].Last < other._ranges[b].Last)
            {
                a++;
            }
            else
            {
                b++;
            }
        }

        return common;
    }

    public override string ToString()
    {
        StringBuilder text = new();
        foreach ((int first, int last) in _ranges)
        {
            text.Append(text.Length > 0 ? "," : "").Append(CultureInfo.InvariantCulture, $"{first}");
            if (first != last)
            {
                text.Append(CultureInfo.InvariantCulture, $"{(last == first + 1 ? ',' : '-')}{last}");
            }
        }

        return text.ToString();
    }

    /// <summary>
    /// Binary search: returns the position of the range with the index, or the bitwise complement of the insertion point.
    /// </summary>
    private int Find(int index)
    {
        int low = 0, high = _ranges.Count - 1;
        while (low <= high)
        {
            int middle = (low + high) / 2;
            if (_ranges[middle].Last < index)
            {
                low = middle + 1;
            }
            else if (_ranges[middle].First > index)
            {
                high = middle - 1;
            }
            else
            {
                return middle;
            }
        }

        return ~low;
    }

    private static bool Number(string text, out int n) => int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out n);
}

using System.Globalization;

namespace Kapell.Kubelet.Model;

/// <summary>The kernel's list format for CPUs and NUMA nodes: <c>0-3,8</c>.</summary>
internal static class CpuList
{
    private const int IdMax = 1 << 16;

    public static bool TryParse(string text, out int[] ids)
    {
        SortedSet<int> all = [];
        ids = [];
        foreach (string[] range in text.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)
            .Select(static r => r.Split('-', 2)))
        {
            if (!int.TryParse(range[0], NumberStyles.None, CultureInfo.InvariantCulture, out int first)
                || !int.TryParse(range[^1], NumberStyles.None, CultureInfo.InvariantCulture, out int last) || last < first || last > IdMax)
            {
                return false;
            }

            all.UnionWith(Enumerable.Range(first, last - first + 1));
        }

        ids = [.. all];
        return true;
    }

    // Within a run of consecutive IDs, the ID minus its index is constant.
    public static string Format(IEnumerable<int> ids) => string.Join(',', ids.Distinct().Order().Select(static (id, i) => (id, run: id - i))
        .GroupBy(static p => p.run, static p => p.id).Select(static r => r.Count() == 1 ? $"{r.First()}" : $"{r.First()}-{r.Last()}"));
}

using System.Text.Json;
using Kapell.Core.Nodes;

namespace Kapell.Scheduler.Cache;

/// <summary>
/// Interns taint lists: nodes with equal taints share one list, so a pod's tolerations are compared once instead of once per node. Not
/// thread-safe.
/// </summary>
internal sealed class TaintLists
{
    private const int KnownMax = 1000; // bounds the cache, because some taint values are timestamps
    private readonly Dictionary<string, IReadOnlyList<Taint>> _known = new(StringComparer.Ordinal);

    public IReadOnlyList<Taint> Of(JsonElement taints)
    {
        if (taints.ValueKind != JsonValueKind.Array || taints.GetArrayLength() == 0)
        {
            return [];
        }

        string text = taints.GetRawText();
        if (!_known.TryGetValue(text, out IReadOnlyList<Taint>? list))
        {
            if (_known.Count == KnownMax)
            {
                _known.Clear();
            }

            _known.Add(text, list = [.. taints.EnumerateArray().Select(Taint.From)]);
        }

        return list;
    }
}

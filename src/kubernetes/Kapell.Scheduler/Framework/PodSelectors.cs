using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Scheduler.Framework;

/// <summary>
/// Reads the label selectors of scheduling rules. An invalid selector matches nothing, because one bad pod must not stop the scheduler.
/// </summary>
internal static class PodSelectors
{
    public static LabelSelector Read(JsonElement selector) =>
        LabelSelector.TryFromJson(selector, out LabelSelector parsed, out _) ? parsed : LabelSelector.Nothing;

    /// <summary>
    /// The rule's labelSelector, narrowed by the pod's own values of matchLabelKeys and mismatchLabelKeys (KEP-3633, KEP-3243).
    /// </summary>
    public static LabelSelector With(JsonElement rule, KubeObject pod)
    {
        LabelSelector selector = Read(rule.Get("labelSelector"));
        List<LabelRequirement> more = [];
        HashSet<(string Key, string Value)>? named = null;
        Add("matchLabelKeys", LabelOperator.In);
        Add("mismatchLabelKeys", LabelOperator.NotIn);
        return more.Count == 0 || selector.IsNothing ? selector : LabelSelector.Of([.. selector.Requirements, .. more]);

        void Add(string field, LabelOperator how)
        {
            foreach (string key in rule.Items(field).Select(static k => k.GetString() ?? ""))
            {
                named ??= [.. selector.Requirements.SelectMany(static r => r.Values.Select(v => (r.Key, v)))];
                if (pod.Labels.TryGetValue(key, out string? value) && !named.Contains((key, value)))
                {
                    more.Add(new LabelRequirement(key, how, [value]));
                }
            }
        }
    }
}

using System.Text.Json;
using Kapell.Client.Informers;
using Kapell.Controllers.Shared;
using Kapell.Core.Devices;
using Kapell.Core.Nodes;
using Kapell.Machinery;

namespace Kapell.Controllers.DeviceTaints;

/// <summary>Computes when the pods of a ResourceClaim must be evicted, from the taints in ResourceSlices and DeviceTaintRules.</summary>
internal sealed class TaintedDevices
{
    private const string ByPool = "pool";
    private const string NoExecute = "NoExecute";
    private readonly Informer _claims;
    private readonly Informer _slices;
    private readonly Informer _rules;

    public TaintedDevices(Informer claims, Informer slices, Informer rules)
    {
        (_claims, _slices, _rules) = (claims, slices, rules);
        slices.AddIndex(ByPool, static s => [PoolOfSlice(s)]);
        claims.AddIndex(ByPool, static c => Allocated(c).Select(PoolOfResult).Distinct());
    }

    public static bool Evicts(KubeObject rule) => rule.Spec.Get("taint").Text("effect") == NoExecute;

    /// <summary>True if a rule would evict the claim's pods, now or later, if its effect were NoExecute.</summary>
    public static bool Affects(KubeObject rule, KubeObject claim) =>
        Allocated(claim).Any(r => Selects(rule, r) && Deadline(rule.Spec.Get("taint"), rule, r) is not null);

    /// <summary>Returns the claims that hold a device of the slice's pool.</summary>
    public IReadOnlyList<KubeObject> ClaimsIn(KubeObject slice) => _claims.Store.ByIndex(ByPool, PoolOfSlice(slice));

    /// <summary>Returns the earliest eviction time over the claim's devices; null if the claim tolerates all their taints.</summary>
    public DateTimeOffset? EvictionTime(KubeObject claim) => Allocated(claim).Min(result =>
        TaintsOf(result).Where(static t => t.Taint.Text("effect") == NoExecute).Min(t => Deadline(t.Taint, t.Source, result)));

    private static IEnumerable<JsonElement> Allocated(KubeObject claim) => claim.Status.Get("allocation", "devices").Items("results");

    private static string PoolOfSlice(KubeObject slice) => $"{slice.Spec.Text("driver")}/{slice.Spec.Get("pool").Text("name")}";

    private static string PoolOfResult(JsonElement result) => $"{result.Text("driver")}/{result.Text("pool")}";

    private static bool Selects(KubeObject rule, JsonElement result) =>
        DeviceTaintRule.Selects(rule, result.Text("driver"), result.Text("pool"), result.Text("device"));

    /// <summary>Returns when the allocation's tolerations of a NoExecute taint run out; null if one tolerates it for ever.</summary>
    /// <param name="source">The slice or rule with the taint. Its creation time stands in for a missing timeAdded.</param>
    private static DateTimeOffset? Deadline(JsonElement taint, KubeObject source, JsonElement result)
    {
        Taint evicting = Taint.From(taint) with { Effect = NoExecute };
        JsonElement[] matching = [.. result.Items("tolerations").Where(t => Toleration.From(t).Tolerates(evicting))];
        if (Array.Exists(matching, static t => !t.Has("tolerationSeconds")))
        {
            return null;
        }

        DateTimeOffset added = Times.TryParse(taint.Text("timeAdded"), out DateTimeOffset time) ? time : source.Created();
        return added.PlusSeconds(Math.Max(0, matching.Select(static t => t.Long("tolerationSeconds")).DefaultIfEmpty(0).Min()));
    }

    private IEnumerable<(JsonElement Taint, KubeObject Source)> TaintsOf(JsonElement result)
    {
        // Slices of an older generation are about to be replaced, and their taints no longer hold.
        IReadOnlyList<KubeObject> pool = _slices.Store.ByIndex(ByPool, PoolOfResult(result));
        long newest = pool.Select(static s => s.Spec.Get("pool").Long("generation")).DefaultIfEmpty(0).Max();
        string device = result.Text("device");
        return pool.Where(s => s.Spec.Get("pool").Long("generation") == newest)
            .SelectMany(s => s.Spec.Items("devices").Where(d => d.Text("name") == device).SelectMany(static d => d.Items("taints"))
                .Select(t => (t, s)))
            .Concat(_rules.List().Where(r => Selects(r, result)).Select(static r => (r.Spec.Get("taint"), r)));
    }
}

using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Traffic.Gateways;

/// <summary>One rule of a route, as far as it depends on no other object.</summary>
internal sealed partial class RouteRule
{
    public RouteRule(KubeObject route, JsonElement rule)
    {
        Matches = [.. rule.Items("matches").DefaultIfEmpty().Select(m => new RouteMatch(m, route.Kind == "GRPCRoute"))];
        Filters = new RouteFilters(rule.Items("filters"));
        Backends = [.. rule.Items("backendRefs")
            .Select(b => (b, b.Has("filters") ? new RouteFilters(rule.Items("filters").Concat(b.Items("filters"))) : Filters))];
        string[] timeouts = [.. rule.TextMap("timeouts").Values];
        Timeout = timeouts.Where(static t => Duration().IsMatch(t)).Select(GoDuration.Parse).Where(static t => t > TimeSpan.Zero)
            .Min(static t => (TimeSpan?)TimeSpan.FromDays(Math.Min(t.TotalDays, 30)));
        Fault = Fault.OfRefused(route) ?? Fault.OfFields(route.Spec, "parentRefs", "hostnames", "rules", "useDefaultGateways")
            ?? Fault.OfFields(rule, "name", "matches", "filters", "backendRefs", "timeouts")
            ?? Fault.OfFields(rule.Get("timeouts"), "request", "backendRequest")
            ?? (timeouts.All(Duration().IsMatch) ? null : Fault.Unsupported("this form of a timeout")) ?? Filters.Fault
            ?? Matches.Select(static m => m.Fault).Concat(Backends.Select(static b => b.Filters.Fault
                ?? Fault.OfFields(b.Reference, "group", "kind", "name", "namespace", "port", "weight", "filters")))
                .FirstOrDefault(static f => f is not null);
    }

    public IReadOnlyList<RouteMatch> Matches { get; }

    public RouteFilters Filters { get; }

    public IReadOnlyList<(JsonElement Reference, RouteFilters Filters)> Backends { get; }

    /// <summary>The time for a whole request: the shorter of the rule's two timeouts. Null for no limit.</summary>
    public TimeSpan? Timeout { get; }

    /// <summary>The reason why the rule's requests fail; null if it is supported.</summary>
    public Fault? Fault { get; }

    [GeneratedRegex("^([0-9]{1,5}(h|m|s|ms)){1,4}$")]
    private static partial Regex Duration();
}

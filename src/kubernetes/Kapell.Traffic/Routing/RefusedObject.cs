using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;

namespace Kapell.Traffic.Routing;

/// <summary>Closes the routes of an object that cannot be served, at a cost that does not depend on it.</summary>
internal static class RefusedObject
{
    private const int ItemsMax = 16, ParentsMax = 4, ItemLengthMax = 1024;

    /// <summary>Returns a small object of the same identity, which fails the requests of the first rules, and no others.</summary>
    public static KubeObject StandInFor(KubeObject item, string why)
    {
        JsonObject metadata = [];
        foreach (string field in (string[])["namespace", "name", "uid", "creationTimestamp", "generation"])
        {
            metadata[field] = Condition.Copy(item.Metadata.Get(field));
        }

        return KubeObject.From(new JsonObject
        {
            ["apiVersion"] = item.ApiVersion,
            ["kind"] = item.Kind,
            ["metadata"] = metadata,
            ["spec"] = SpecOf(item),
            [Fault.RefusalField] = why,
            [IngressAnnotations.ClosesHostField] = GuardsOf(item).Any(ForeignAnnotations.IsHostWide),
        });
    }

    /// <summary>Lists the Services that a refused object would protect, also on the ways through other rules.</summary>
    public static IEnumerable<ObjectKey> GuardedBy(KubeObject item)
    {
        if (item.Kind == "BackendTLSPolicy")
        {
            return item.Spec.Items("targetRefs").Select(target => new ObjectKey(item.Namespace, target.Text("name")));
        }

        if (!RoutingPlan.IsIngress(item) || !GuardsOf(item).Any())
        {
            return [];
        }

        return item.Spec.Items("rules").SelectMany(static rule => rule.Get("http").Items("paths")).Select(static p => p.Get("backend"))
            .Append(item.Spec.Get("defaultBackend")).Select(b => new ObjectKey(item.Namespace, b.Get("service").Text("name"))).Distinct();
    }

    private static IEnumerable<string> GuardsOf(KubeObject item) =>
        from annotation in item.Annotations
        where ForeignAnnotations.IsOfController(annotation.Key) || ForeignAnnotations.SoundsLikeGuard(annotation.Key)
        let name = annotation.Key.Split('/')[^1]
        where !ForeignAnnotations.IsHarmless(name, annotation.Value)
        select name;

    private static JsonObject SpecOf(KubeObject item)
    {
        JsonElement spec = item.Spec;
        switch (item.Kind)
        {
            case "Ingress":
                // The first path of each host comes before the second one of any.
                var paths = spec.Items("rules").SelectMany(static rule => rule.Get("http").Items("paths").Where(IsSmall).Take(ItemsMax)
                    .Select((path, index) => (Index: index, Host: rule.Text("host"), Path: path)));
                JsonArray rules = new([.. paths.OrderBy(static p => p.Index).Take(ItemsMax).Select(static p => RuleFor(p.Host, p.Path))]);
                return new() { ["rules"] = rules };
            case "Gateway":
                JsonArray listeners = First(spec.Items("listeners"), without: "tls");
                return new() { ["gatewayClassName"] = spec.Text("gatewayClassName"), ["listeners"] = listeners };
            case "HTTPRoute" or "GRPCRoute" or "TLSRoute":
                return new()
                {
                    ["hostnames"] = First(spec.Items("hostnames")),
                    ["parentRefs"] = First(spec.Items("parentRefs").Take(ParentsMax)),
                    ["rules"] = new JsonArray(new JsonObject { ["matches"] = MatchesOf(spec) }),
                };
            default:
                return [];
        }
    }

    private static bool IsSmall(JsonElement item) => item.ToString().Length <= ItemLengthMax;

    private static JsonArray First(IEnumerable<JsonElement> items, string? without = null)
    {
        JsonArray copies = [];
        foreach (JsonNode copy in items.Where(IsSmall).Take(ItemsMax).Select(static item => Condition.Copy(item) ?? new JsonObject()))
        {
            if (without is not null && copy is JsonObject fields)
            {
                fields.Remove(without);
            }

            copies.Add(copy);
        }

        return copies;
    }

    private static JsonArray MatchesOf(JsonElement route)
    {
        JsonArray matches = First(route.Items("rules").DefaultIfEmpty().SelectMany(static rule => rule.Items("matches").DefaultIfEmpty())
            .Where(static match => !match.ToString().Contains("RegularExpression", StringComparison.Ordinal)));

        // A rule without matches would take every request. No request has a header of this name.
        JsonObject never = new() { ["headers"] = new JsonArray(new JsonObject { ["name"] = " " }) };
        return matches.Count > 0 ? matches : new JsonArray(never);
    }

    private static JsonObject RuleFor(string host, JsonElement original)
    {
        JsonObject nowhere = new() { ["service"] = new JsonObject() };
        JsonObject path = new() { ["path"] = original.Text("path"), ["pathType"] = original.Text("pathType"), ["backend"] = nowhere };
        return new JsonObject { ["host"] = host, ["http"] = new JsonObject { ["paths"] = new JsonArray(path) } };
    }
}

using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;

namespace Kapell.Traffic.Routing;

/// <summary>Closes the routes of an object that cannot be served, at a cost that does not depend on it.</summary>
internal static class RefusedObject
{
    private const int HostsMax = 16, ParentsMax = 4;

    /// <summary>Returns a small object of the same identity, which holds the first hosts and fails their requests.</summary>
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

    /// <summary>Lists the Services that a refused Ingress may guard. Its guards would also cover other rules for those Services.</summary>
    public static IEnumerable<ObjectKey> GuardedBy(KubeObject item)
    {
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
        JsonArray First(int count, string list) => new([.. spec.Items(list).Take(count).Select(Condition.Copy)]);
        IEnumerable<string> hosts = spec.Items("rules").Select(static rule => rule.Text("host")).Distinct().Take(HostsMax);
        return item.Kind switch
        {
            "Ingress" => new JsonObject { ["rules"] = new JsonArray([.. hosts.Select(RuleFor)]) },
            "Gateway" => new JsonObject { ["gatewayClassName"] = spec.Text("gatewayClassName") },
            _ => new JsonObject { ["hostnames"] = First(HostsMax, "hostnames"), ["parentRefs"] = First(ParentsMax, "parentRefs") },
        };
    }

    private static JsonObject RuleFor(string host)
    {
        JsonObject nowhere = new() { ["service"] = new JsonObject() };
        JsonObject path = new() { ["path"] = "/", ["pathType"] = "Prefix", ["backend"] = nowhere };
        return new JsonObject { ["host"] = host, ["http"] = new JsonObject { ["paths"] = new JsonArray(path) } };
    }
}

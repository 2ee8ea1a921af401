using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Endpoints;

/// <summary>The writes that turn the existing EndpointSlices into the desired ones.</summary>
internal sealed record SliceChanges(IReadOnlyList<JsonObject> Create, IReadOnlyList<(ObjectKey Key, JsonObject Slice)> Update,
    IReadOnlyList<KubeObject> Delete);

/// <summary>Packs endpoints into slices of limited size (100 by default), reusing existing slices. Pure.</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/endpointslice/reconciler.go</remarks>
internal static class SlicePlan
{
    public const string ServiceName = "kubernetes.io/service-name";
    public const string ManagedBy = "endpointslice.kubernetes.io/managed-by";
    public const string Manager = "endpointslice-controller.k8s.io";
    private const string Headless = "service.kubernetes.io/headless";

    public static SliceChanges Changes(
        KubeObject service, IReadOnlyList<EndpointGroup> groups, IReadOnlyList<KubeObject> existing, int endpointsMax)
    {
        List<JsonObject> create = [];
        List<(ObjectKey, JsonObject)> update = [];
        List<KubeObject> unused =
            [.. existing.Where(s => !s.IsDeleting).OrderBy(s => s.Created()).ThenBy(s => s.Name, StringComparer.Ordinal)];
        foreach (EndpointGroup group in groups.Concat(Placeholder(service).Where(p => groups.All(g => g.Family != p.Family))))
        {
            string ports = TextOf(Ports(group.Ports));
            List<KubeObject> same = [.. unused.Where(s => Owners.IsControlledBy(s, service)
                && s.Root.Text("addressType") == group.Family && TextOf(PortsOf(s.Root)) == ports)];
            EndpointEntry[][] chunks = group.Endpoints.Count == 0 ? [[]] : [.. group.Endpoints.Chunk(endpointsMax)];
            for (int i = 0; i < chunks.Length; i++)
            {
                JsonObject wanted = Make(service, group, chunks[i]);
                if (i >= same.Count)
                {
                    create.Add(wanted);
                    continue;
                }

                unused.Remove(same[i]);
                if (Merge(same[i], wanted) is { } changed)
                {
                    update.Add((same[i].Key, changed));
                }
            }
        }

        return new SliceChanges(create, update, unused);
    }

    // A Service without endpoints keeps an empty placeholder slice, so that watchers can distinguish "none" from "not synced yet".
    private static List<EndpointGroup> Placeholder(KubeObject service)
    {
        string[] families = [.. service.Spec.Items("ipFamilies").Select(f => f.GetString() ?? "IPv4")];
        return [.. (families.Length > 0 ? families : ["IPv4"]).Select(f => new EndpointGroup(f, [], []))];
    }

    private static JsonObject Make(KubeObject service, EndpointGroup group, EndpointEntry[] entries)
    {
        JsonObject labels = Documents.Map(service.Labels.Where(l => l.Key is not (ServiceName or ManagedBy or Headless)));
        labels[ServiceName] = service.Name;
        labels[ManagedBy] = Manager;
        if (service.Spec.Text("clusterIP") == "None")
        {
            labels[Headless] = "";
        }

        return new JsonObject
        {
            ["apiVersion"] = "discovery.k8s.io/v1",
            ["kind"] = "EndpointSlice",
            ["metadata"] = new JsonObject
            {
                ["generateName"] = service.Name + "-", ["namespace"] = service.Namespace, ["labels"] = labels,
                ["ownerReferences"] = new JsonArray(Owners.ControllerReference(service)),
            },
            ["addressType"] = group.Family,
            ["endpoints"] = new JsonArray([.. entries.Select(e => Endpoint(e, service.Spec.Text("trafficDistribution")))]),
            ["ports"] = Ports(group.Ports),
        };
    }

    /// <summary>Returns the updated slice, or null if it is up to date.</summary>
    private static JsonObject? Merge(KubeObject slice, JsonObject wanted)
    {
        JsonObject changed = slice.ToNode();
        JsonObject metadata = changed.Child("metadata");
        bool same = JsonNode.DeepEquals(Documents.Canonical(changed["endpoints"]) ?? new JsonArray(),
            Documents.Canonical(wanted["endpoints"]))
            && JsonNode.DeepEquals(metadata["labels"], wanted["metadata"]!["labels"]);
        if (same)
        {
            return null;
        }

        changed["endpoints"] = wanted["endpoints"]!.DeepClone(); // Make sets both
        metadata["labels"] = wanted["metadata"]!["labels"]!.DeepClone();
        return changed;
    }

    private static JsonNode? Endpoint(EndpointEntry e, string distribution)
    {
        JsonObject json = new()
        {
            ["addresses"] = new JsonArray(e.Address),
            ["conditions"] = new JsonObject { ["ready"] = e.Ready, ["serving"] = e.Serving, ["terminating"] = e.Terminating },
            ["targetRef"] = EndpointPlan.TargetRef(e),
        };
        json.SetOrRemove("nodeName", e.Node);
        json.SetOrRemove("zone", e.Zone);
        json.SetOrRemove("hostname", e.Hostname);
        if (e.Ready && Hints(e, distribution) is { Count: > 0 } hints)
        {
            json["hints"] = hints;
        }

        return json;
    }

    /// <summary>Builds an endpoint's zone and node hints from the Service's trafficDistribution.</summary>
    /// <remarks>Kubernetes: staging/src/k8s.io/endpointslice/trafficdist</remarks>
    private static JsonObject Hints(EndpointEntry e, string distribution)
    {
        JsonObject hints = [];
        if (distribution.Length > 0 && e.Zone.Length > 0)
        {
            hints["forZones"] = new JsonArray(new JsonObject { ["name"] = e.Zone });
        }

        if (distribution == "PreferSameNode" && e.Node.Length > 0)
        {
            hints["forNodes"] = new JsonArray(new JsonObject { ["name"] = e.Node });
        }

        return hints;
    }

    private static JsonArray Ports(IReadOnlyList<EndpointPort> ports) => new([.. ports.Select(p =>
    {
        JsonObject json = new() { ["name"] = p.Name, ["protocol"] = p.Protocol, ["port"] = p.Number };
        json.SetOrRemove("appProtocol", p.AppProtocol);
        return (JsonNode?)json;
    })]);

    /// <summary>The ports of a slice, or of a subset of Endpoints, in the form that Make writes.</summary>
    public static JsonArray PortsOf(JsonElement slice) => new([.. slice.Items("ports").Select(p =>
    {
        JsonObject json = new() { ["name"] = p.Text("name"), ["protocol"] = p.Text("protocol"), ["port"] = p.Long("port") };
        json.SetOrRemove("appProtocol", p.Text("appProtocol"));
        return (JsonNode?)json;
    })]);

    public static string TextOf(JsonNode node) => System.Text.Encoding.UTF8.GetString(JsonBytes.Of(node));
}

using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Core.Services;
using Kapell.Machinery;

namespace Kapell.Controllers.Endpoints;

/// <summary>Computes the EndpointSlices that mirror a manually managed Endpoints object. Pure.</summary>
/// <remarks>Kubernetes: pkg/controller/endpointslicemirroring/reconciler.go</remarks>
internal static class MirrorPlan
{
    public const string Manager = "endpointslicemirroring-controller.k8s.io";
    private const string SkipMirror = "endpointslice.kubernetes.io/skip-mirror";
    private const string Leader = "control-plane.alpha.kubernetes.io/leader";

    private static readonly string[] NotMirrored = [EndpointAnnotations.TriggerTime,
        "kubectl.kubernetes.io/last-applied-configuration"];

    /// <summary>
    /// False for a Service with a selector, which has its own slices, and for Endpoints that opt out or serve as a legacy leader election
    /// lock.
    /// </summary>
    public static bool IsMirrored(KubeObject? service, KubeObject? endpoints) =>
        service is { IsDeleting: false } && service.Spec.Get("selector").ValueKind != JsonValueKind.Object
        && endpoints is { IsDeleting: false } && endpoints.Labels.GetValueOrDefault(SkipMirror) != "true"
        && !endpoints.Annotations.ContainsKey(Leader);

    public static SliceChanges Changes(KubeObject endpoints, IReadOnlyList<KubeObject> existing, int endpointsMax)
    {
        List<JsonObject> create = [];
        List<(ObjectKey, JsonObject)> update = [];
        List<KubeObject> unused = [.. existing.Where(s => !s.IsDeleting).OrderBy(s => s.Name, StringComparer.Ordinal)];
        foreach (((string family, string ports), List<JsonNode> entries) in Groups(endpoints, endpointsMax))
        {
            JsonObject wanted = Make(endpoints, family, ports, entries);
            if (unused.Find(s => s.Root.Text("addressType") == family
                && SlicePlan.TextOf(SlicePlan.PortsOf(s.Root)) == ports) is not { } same)
            {
                create.Add(wanted);
                continue;
            }

            unused.Remove(same);
            if (Merge(same, wanted) is { } changed)
            {
                update.Add((same.Key, changed));
            }
        }

        return new SliceChanges(create, update, unused);
    }

    private static Dictionary<(string Family, string Ports), List<JsonNode>> Groups(KubeObject endpoints, int endpointsMax)
    {
        Dictionary<(string, string), List<JsonNode>> groups = [];
        foreach (JsonElement subset in endpoints.Root.Items("subsets"))
        {
            string ports = SlicePlan.TextOf(SlicePlan.PortsOf(subset));
            int taken = 0;
            foreach ((JsonElement address,
                bool ready) in subset.Items("addresses").Select(a => (a, true))
                    .Concat(subset.Items("notReadyAddresses").Select(a => (a, false))))
            {
                if (taken == endpointsMax || !IPAddress.TryParse(address.Text("ip"), out IPAddress? ip))
                {
                    continue;
                }

                taken++;
                (string, string) key = (ip.AddressFamily == AddressFamily.InterNetworkV6 ? "IPv6" : "IPv4", ports);
                if (!groups.TryGetValue(key, out List<JsonNode>? entries))
                {
                    groups[key] = entries = [];
                }

                entries.Add(Endpoint(address, ip, ready));
            }
        }

        return groups;
    }

    private static JsonObject Endpoint(JsonElement address, IPAddress ip, bool ready)
    {
        // An EndpointSlice needs canonical IPv6. IPv4 stays as written, because .NET reads leading zeros as octal.
        string text = ip.AddressFamily == AddressFamily.InterNetworkV6 ? ip.ToString() : address.Text("ip");
        JsonObject json = new() { ["addresses"] = new JsonArray(text),
            ["conditions"] = new JsonObject { ["ready"] = ready } };
        json.SetOrRemove("nodeName", address.Text("nodeName"));
        json.SetOrRemove("hostname", address.Text("hostname"));
        if (address.Get("targetRef").Node() is { } target)
        {
            json["targetRef"] = target;
        }

        return json;
    }

    private static JsonObject Make(KubeObject endpoints, string family, string ports, List<JsonNode> entries)
    {
        JsonObject labels = Documents.Map(endpoints.Labels);
        labels[SlicePlan.ServiceName] = endpoints.Name;
        labels[SlicePlan.ManagedBy] = Manager;
        JsonObject metadata = new()
        {
            ["generateName"] = endpoints.Name + "-", ["namespace"] = endpoints.Namespace, ["labels"] = labels,
            ["ownerReferences"] = new JsonArray(Owners.ControllerReference(endpoints)),
        };
        JsonObject annotations = Documents.Map(endpoints.Annotations.Where(a => !NotMirrored.Contains(a.Key)));
        if (annotations.Count > 0)
        {
            metadata["annotations"] = annotations;
        }

        return new JsonObject
        {
            ["apiVersion"] = "discovery.k8s.io/v1", ["kind"] = "EndpointSlice", ["metadata"] = metadata, ["addressType"] = family,
            ["endpoints"] = new JsonArray([.. entries]), ["ports"] = JsonNode.Parse(ports),
        };
    }

    /// <summary>Returns the updated slice, or null if it is up to date.</summary>
    private static JsonObject? Merge(KubeObject slice, JsonObject wanted)
    {
        JsonObject changed = slice.ToNode();
        JsonObject metadata = changed.Child("metadata");
        JsonObject wantedMetadata = wanted.Child("metadata");
        if (JsonNode.DeepEquals(Documents.Canonical(changed["endpoints"]) ?? new JsonArray(), Documents.Canonical(wanted["endpoints"]))
            && JsonNode.DeepEquals(metadata["labels"], wantedMetadata["labels"])
            && JsonNode.DeepEquals(metadata["annotations"], wantedMetadata["annotations"]))
        {
            return null;
        }

        changed["endpoints"] = wanted["endpoints"]?.DeepClone();
        metadata["labels"] = wantedMetadata["labels"]?.DeepClone();
        if (wantedMetadata["annotations"] is { } annotations)
        {
            metadata["annotations"] = annotations.DeepClone();
        }
        else
        {
            metadata.Remove("annotations");
        }

        return changed;
    }
}

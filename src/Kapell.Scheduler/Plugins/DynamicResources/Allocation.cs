using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>Builds and reads status.allocation of a ResourceClaim (AllocationResult in resource.k8s.io/v1).</summary>
internal static class Allocation
{
    public static JsonObject Of(KubeObject claim, IReadOnlyList<DeviceResult> results)
    {
        JsonArray devices = [], config = [];
        foreach (DeviceResult result in results)
        {
            JsonObject one = new()
            {
                ["request"] = result.Request.Name, ["driver"] = result.Device.Id.Driver, ["pool"] = result.Device.Id.Pool,
                ["device"] = result.Device.Id.Name,
            };
            if (result.Request.Body.Has("tolerations"))
            {
                one["tolerations"] = Copy(result.Request.Body.Get("tolerations"));
            }

            devices.Add((JsonNode)one);
        }

        // Class configuration comes first, once per class, then the claim's: drivers let later entries override earlier ones.
        foreach (IGrouping<string, DeviceRequest> group in results.Select(static r => r.Request).Distinct()
            .GroupBy(static r => r.Class.Name))
        {
            foreach (JsonElement item in group.First().Class.Spec.Items("config"))
            {
                config.Add((JsonNode)Config("FromClass", item, [.. group.Select(static r => r.Name)]));
            }
        }

        foreach (JsonElement item in claim.Spec.Get("devices").Items("config").Where(c => results.Any(r => r.Request.IsAmong(c))))
        {
            config.Add((JsonNode)Config("FromClaim", item, [.. item.Items("requests").Select(static r => r.GetString() ?? "")]));
        }

        JsonObject body = new() { ["results"] = devices };
        if (config.Count > 0)
        {
            body["config"] = config;
        }

        JsonObject allocation = new() { ["devices"] = body };
        if (NodesOf(results) is { } nodes)
        {
            allocation["nodeSelector"] = nodes;
        }

        return allocation;
    }

    /// <summary>Returns the allocated devices, except those with admin access.</summary>
    public static IEnumerable<DeviceId> DevicesOf(JsonElement allocation) =>
        allocation.Get("devices").Items("results").Where(static r => !r.Bool("adminAccess"))
        .Select(static r => new DeviceId(r.Text("driver"), r.Text("pool"), r.Text("device")));

    private static JsonObject Config(string source, JsonElement item, string[] requests)
    {
        JsonObject config = JsonBytes.ParseObject(System.Runtime.InteropServices.JsonMarshal.GetRawUtf8Value(item));
        config["source"] = source;
        config["requests"] = new JsonArray([.. requests.Select(static r => (JsonNode?)r)]);
        return config;
    }

    /// <summary>Builds the node selector for the allocated devices; null if they are available on all nodes.</summary>
    private static JsonObject? NodesOf(IReadOnlyList<DeviceResult> results)
    {
        JsonArray labels = [], fields = [];
        if (results.Select(static r => r.Device.NodeName).FirstOrDefault(static n => n.Length > 0) is { } node)
        {
            fields.Add((JsonNode)new JsonObject { ["key"] = "metadata.name", ["operator"] = "In", ["values"] = new JsonArray(node) });
        }
        else
        {
            foreach (JsonElement term in results.Select(static r => r.Device.NodeTerm)
                .Where(static t => t.ValueKind == JsonValueKind.Object))
            {
                Add(labels, term.Items("matchExpressions"));
                Add(fields, term.Items("matchFields"));
            }
        }

        if (labels.Count + fields.Count == 0)
        {
            return null;
        }

        JsonObject all = [];
        if (labels.Count > 0)
        {
            all["matchExpressions"] = labels;
        }

        if (fields.Count > 0)
        {
            all["matchFields"] = fields;
        }

        return new JsonObject { ["nodeSelectorTerms"] = new JsonArray(all) };
    }

    private static void Add(JsonArray to, IEnumerable<JsonElement> rules)
    {
        foreach (JsonElement rule in rules)
        {
            if (!to.Any(known => known!.ToJsonString() == rule.GetRawText()))
            {
                to.Add(Copy(rule));
            }
        }
    }

    private static JsonNode? Copy(JsonElement element) => JsonNode.Parse(element.GetRawText());
}

using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>Builds and reads status.allocation of a ResourceClaim (AllocationResult in resource.k8s.io/v1).</summary>
internal static class Allocation
{
    /// <param name="node">The selected node.</param>
    public static JsonObject Of(KubeObject claim, IReadOnlyList<DeviceResult> results, string node, DateTimeOffset now)
    {
        JsonArray devices = new([.. results.Select(Result)]), config = [];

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
        if (results.Any(static r => r.Device.Body.Items("bindingConditions").Any()))
        {
            allocation["allocationTimestamp"] = KubeTime.Format(now); // the start of the binding timeout
        }

        if (NodesOf(results, node) is { } nodes)
        {
            allocation["nodeSelector"] = nodes;
        }

        return allocation;
    }

    /// <summary>Returns an allocation's entry for each allocated device.</summary>
    public static IEnumerable<JsonElement> ResultsOf(JsonElement allocation) => allocation.Get("devices").Items("results");

    private static JsonObject Result(DeviceResult result)
    {
        (string driver, string pool, string name) = result.Device.Id;
        JsonObject one = new() { ["request"] = result.Request.Name, ["driver"] = driver, ["pool"] = pool, ["device"] = name };
        foreach ((JsonElement source, string field) in ((JsonElement, string)[])[(result.Request.Body, "tolerations"),
            (result.Device.Body, "bindingConditions"), (result.Device.Body, "bindingFailureConditions")])
        {
            if (source.Has(field))
            {
                one[field] = Copy(source.Get(field));
            }
        }

        if (result.Request.IsAdmin)
        {
            one["adminAccess"] = true;
        }

        if (result.Share is { } share)
        {
            // A request has at most one share of a device, so the claim's UID and the names identify it.
            byte[] hash = SHA256.HashData(Encoding.UTF8.GetBytes($"{result.Claim.Uid} {result.Request.Name} {driver} {pool} {name}"));
            one["shareID"] = new Guid(hash.AsSpan(0, 16)).ToString();
            one["consumedCapacity"] = new JsonObject(share.Select(static s => KeyValuePair.Create(s.Key, (JsonNode?)s.Value.ToString())));
        }

        return one;
    }

    private static JsonObject Config(string source, JsonElement item, string[] requests)
    {
        JsonObject config = JsonBytes.ParseObject(System.Runtime.InteropServices.JsonMarshal.GetRawUtf8Value(item));
        config["source"] = source;
        config["requests"] = new JsonArray([.. requests.Select(static r => (JsonNode?)r)]);
        return config;
    }

    /// <summary>Builds the node selector for the allocated devices; null if they are available on all nodes.</summary>
    private static JsonObject? NodesOf(IReadOnlyList<DeviceResult> results, string node)
    {
        JsonArray labels = [], fields = [];
        if (results.Any(static r => r.Device.NodeName.Length > 0 || r.Device.Body.Bool("bindsToNode")))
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

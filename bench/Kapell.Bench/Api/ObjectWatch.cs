using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Bench.Api;

/// <summary>Waits by a list and a watch, because polling would charge the slower side with more requests.</summary>
internal static class ObjectWatch
{
    /// <exception cref="IOException">The objects did not reach the state within five minutes.</exception>
    public static async Task UntilAsync(this ApiSubject api, string collection, Func<ICollection<JsonObject>, bool> holds)
    {
        using HttpResponseMessage listed = await api.OpenAsync("GET", collection, null, ApiSubject.Json);
        JsonObject list = JsonBytes.ParseObject(await listed.Content.ReadAsByteArrayAsync());
        Dictionary<string, JsonObject> objects = list.Items("items").ToDictionary(UidOf);
        string path = $"{collection}?watch=1&timeoutSeconds=300&resourceVersion={list.Object("metadata").Text("resourceVersion")}";
        using HttpResponseMessage watch = await api.OpenAsync("GET", path, null, ApiSubject.Json);
        using StreamReader events = new(await watch.Content.ReadAsStreamAsync());
        while (!holds(objects.Values))
        {
            string line = await events.ReadLineAsync()
                ?? throw new IOException($"{collection}: the watch ended before the awaited state, with {objects.Count} objects");
            JsonNode? change = JsonNode.Parse(line);
            JsonObject changed = change.Object("object")!; // every event has one
            switch (change.Text("type"))
            {
                case "ERROR":
                    throw new IOException($"{collection}: {changed.Text("message")}");
                case "DELETED":
                    objects.Remove(UidOf(changed));
                    break;
                default:
                    objects[UidOf(changed)] = changed;
                    break;
            }
        }
    }

    public static bool IsReady(JsonObject podOrNode) =>
        podOrNode.Object("status").Items("conditions").Any(static c => c.Text("type") == "Ready" && c.Text("status") == "True");

    private static string UidOf(JsonObject o) => o.Object("metadata").Text("uid");
}

using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.UsageMetrics;

/// <summary>
/// Serves metrics.k8s.io for <c>kubectl top</c> and autoscalers. An APIService for the group, such as metrics-server's, replaces it.
/// </summary>
/// <param name="plural">nodes or pods.</param>
/// <param name="version">One of <see cref="Versions"/>, which have the same fields.</param>
internal sealed class UsageEndpoint(string plural, string version, UsageCollector usage, IObjectStore store, ResourceDefinition objects)
    : ISubresourceEndpoint
{
    public const string Group = "metrics.k8s.io";

    public static IReadOnlyList<string> Versions { get; } = ["v1", "v1beta1"];

    public GroupResource Resource => new(Group, plural);

    public string Subresource => "";

    public EndpointDiscovery Discovery => new(
        new GroupVersionResource(Group, version, plural), plural, "", objects.Namespaced, new GroupVersionKind(Group, version, Kind),
        ["get", "list"]);

    private string Kind => objects.Kind + "Metrics";

    public bool LongRunning(RequestInfo info) => false;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        if (info.NameInPath)
        {
            KubeObject? found = await store.GetAsync(objects, new ObjectKey(objects.Namespaced ? info.Namespace : "", info.Name),
                cancellation);
            JsonObject? one = found is null ? null : (await MetricsAsync([found], cancellation)).FirstOrDefault();
            await EndpointJson.WriteAsync(context, 200, one ?? throw new StatusException(Status.NotFound(Resource, info.Name)),
                cancellation);
            return;
        }

        if (!LabelSelector.TryParse(info.LabelSelector, out LabelSelector selector, out string fault))
        {
            throw new StatusException(Status.BadRequest(fault));
        }

        ObjectList list = await store.ListAsync(objects, objects.Namespaced ? info.Namespace : "", cancellation);
        IEnumerable<KubeObject> wanted = list.Items.Where(
            o => selector.Matches(o.Labels) && (info.Name.Length == 0 || o.Name == info.Name));
        await EndpointJson.WriteAsync(context, 200, new JsonObject
        {
            ["kind"] = Kind + "List", ["apiVersion"] = $"{Group}/{version}", ["metadata"] = new JsonObject(),
            ["items"] = new JsonArray([.. await MetricsAsync(wanted, cancellation)]),
        }, cancellation);
    }

    private async Task<List<JsonObject>> MetricsAsync(IEnumerable<KubeObject> wanted, CancellationToken cancellation)
    {
        List<JsonObject> all = [];
        if (!objects.Namespaced)
        {
            IReadOnlyDictionary<string, Usage> nodes = await usage.NodesAsync(cancellation);
            all.AddRange(wanted.Where(n => nodes.ContainsKey(n.Name))
                .Select(n => Metrics(n, nodes[n.Name], "usage", UsageJson(nodes[n.Name]))));
            return all;
        }

        ILookup<ObjectKey, (string Container, Usage Usage)> pods = await usage.PodsAsync(cancellation);
        foreach (KubeObject pod in wanted.Where(p => pods[p.Key].Any()))
        {
            JsonArray containers = [.. pods[pod.Key].OrderBy(static c => c.Container, StringComparer.Ordinal)
                .Select(static c => (JsonNode)new JsonObject { ["name"] = c.Container, ["usage"] = UsageJson(c.Usage) })];
            all.Add(Metrics(pod, pods[pod.Key].First().Usage, "containers", containers));
        }

        return all;
    }

    private JsonObject Metrics(KubeObject of, Usage usage, string field, JsonNode value)
    {
        JsonObject metadata = new() { ["name"] = of.Name, ["creationTimestamp"] = KubeTime.Format(usage.Time) };
        if (of.Namespace.Length > 0)
        {
            metadata["namespace"] = of.Namespace;
        }

        if (of.Labels.Count > 0)
        {
            metadata["labels"] = new JsonObject(of.Labels.Select(static l => KeyValuePair.Create(l.Key, (JsonNode?)l.Value)));
        }

        return new JsonObject
        {
            ["kind"] = Kind, ["apiVersion"] = $"{Group}/{version}", ["metadata"] = metadata, ["timestamp"] = KubeTime.Format(usage.Time),
            ["window"] = GoDuration(usage.Window), [field] = value,
        };
    }

    private static string GoDuration(TimeSpan window) =>
        Math.Round(window.TotalSeconds, 3).ToString(System.Globalization.CultureInfo.InvariantCulture) + "s";

    private static JsonObject UsageJson(Usage usage) =>
        new() { ["cpu"] = $"{usage.NanoCores}n", ["memory"] = $"{usage.MemoryBytes / 1024}Ki" };
}

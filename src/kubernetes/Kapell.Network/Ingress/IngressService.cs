using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Kapell.Network.ApiServers;
using Kapell.Network.LoadBalancer;
using Kapell.Network.Proxy;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Ingress;

/// <summary>
/// Makes the servers the endpoints of the Service <see cref="Key"/>, if an administrator has created it. Through that Service another load
/// balancer, or a tunnel's pod, reaches the ingress. Each server adds only itself.
/// </summary>
/// <param name="node">This server's node, for <c>externalTrafficPolicy: Local</c>; null if it is unknown.</param>
internal sealed class IngressService(KubeClient client, Informer services, Informer slices, SharedAddresses servers, string? node,
    TimeProvider time) : IReconciler<string>
{
    public const string NameLabel = "kubernetes.io/service-name";
    private const string ManagerLabel = "endpointslice.kubernetes.io/managed-by", Manager = "ingress.kapell.io";
    private readonly WorkQueue<string> _queue = new(time);
    private volatile bool _isServing;

    public static ObjectKey Key => NodeBalancer.OfIngress;

    public string Name => "ingress-service";

    /// <summary>The addresses that a load balancer has given to the Service.</summary>
    public IReadOnlyList<string> Addresses => PublishedAddresses.ShownBy(services.Get(Key));

    public Task RunAsync(ILogger log, CancellationToken stopping) => new ReconcilerHost<string>(this, _queue, log).RunAsync(1, stopping);

    /// <param name="isServing">True if this server has a port open.</param>
    public void Publish(bool isServing)
    {
        _isServing = isServing;
        foreach (JsonElement family in services.Get(Key)?.Spec.Items("ipFamilies") ?? [])
        {
            _queue.Add(family.ToString());
        }
    }

    /// <param name="key">The IP family of a slice.</param>
    public async Task<ReconcileResult> ReconcileAsync(string key, CancellationToken cancellation)
    {
        ObjectKey name = new(Key.Namespace, $"{Key.Name}-{key.ToLowerInvariant()}");
        KubeObject? slice = slices.Get(name);
        if (services.Get(Key) is not { IsDeleting: false } service || (slice is not null && !IsOurs(slice)))
        {
            return ReconcileResult.Done; // The garbage collector deletes the slices of a deleted Service.
        }

        JsonArray endpoints = EndpointsOf(slice, key), ports = new([.. service.Spec.Items("ports").Select(PortOf)]);
        JsonObject json = slice?.ToNode() ?? NewSlice(name, key, service);
        if (JsonNode.DeepEquals(json["endpoints"] ?? new JsonArray(), endpoints) && JsonNode.DeepEquals(json["ports"], ports))
        {
            return ReconcileResult.Done;
        }

        (json["endpoints"], json["ports"]) = (endpoints, ports);
        await (slice is null ? client.CreateAsync(Resources.EndpointSlices, name.Namespace, json, cancellation)
            : client.UpdateAsync(Resources.EndpointSlices, name, json, cancellation));
        return ReconcileResult.Done;
    }

    private static bool IsOurs(KubeObject slice) => slice.Labels.GetValueOrDefault(ManagerLabel) == Manager;

    private static JsonObject PortOf(JsonElement port) =>
        new() { ["name"] = port.Text("name"), ["protocol"] = port.Text("protocol"), ["port"] = port.Long("targetPort", port.Long("port")) };

    private static JsonObject NewSlice(ObjectKey name, string family, KubeObject service)
    {
        JsonObject owner = new() { ["apiVersion"] = "v1", ["kind"] = "Service", ["name"] = service.Name, ["uid"] = service.Uid };
        JsonObject labels = new() { [NameLabel] = service.Name, [ManagerLabel] = Manager };
        return new JsonObject
        {
            ["apiVersion"] = "discovery.k8s.io/v1",
            ["kind"] = "EndpointSlice",
            ["metadata"] = new JsonObject { ["name"] = name.Name, ["labels"] = labels, ["ownerReferences"] = new JsonArray(owner) },
            ["addressType"] = family,
        };
    }

    private JsonArray EndpointsOf(KubeObject? slice, string family)
    {
        ILookup<string, JsonElement> shown =
            (slice?.Root.Items("endpoints") ?? []).ToLookup(static e => e.Items("addresses").First().ToString());
        JsonArray endpoints = [];
        foreach (string address in servers.Wanted(_isServing, shown.Select(static e => e.Key)).Where(a => IpFamily.Of(a).ApiName == family))
        {
            endpoints.Add(shown.Contains(address) ? JsonObject.Create(shown[address].First()) : (JsonNode)new JsonObject
            {
                ["addresses"] = new JsonArray(address),
                ["conditions"] = new JsonObject { ["ready"] = true, ["serving"] = true },
                ["nodeName"] = node,
            });
        }

        return endpoints;
    }
}

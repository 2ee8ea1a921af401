using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Core.Services;

/// <summary>One endpoint of an EndpointSlice, with the defaults for absent conditions applied.</summary>
public sealed record ServiceEndpoint
{
    /// <summary>The endpoint's addresses, of the slice's address type.</summary>
    public required IReadOnlyList<string> Addresses { get; init; }

    /// <summary>True if the endpoint accepts new connections.</summary>
    public required bool Ready { get; init; }

    /// <summary>True if the endpoint can serve traffic, even while it is terminating.</summary>
    public required bool Serving { get; init; }

    /// <summary>True if the endpoint's pod is being deleted.</summary>
    public required bool Terminating { get; init; }

    /// <summary>The node that hosts the endpoint; empty if unknown.</summary>
    public string NodeName { get; init; } = "";

    /// <summary>The endpoint's hostname for DNS records; empty if it has none.</summary>
    public string Hostname { get; init; } = "";

    /// <summary>The zones that should use this endpoint; empty when the slice gives no such hint.</summary>
    public IReadOnlyList<string> ForZones { get; init; } = [];

    /// <summary>The nodes that should use this endpoint; empty when the slice gives no such hint.</summary>
    public IReadOnlyList<string> ForNodes { get; init; } = [];

    /// <summary>The reference to the object behind the endpoint, usually a pod; undefined if absent.</summary>
    public JsonElement TargetRef { get; init; }

    /// <summary>Returns the endpoints of an EndpointSlice.</summary>
    /// <remarks>Kubernetes: staging/src/k8s.io/api/discovery/v1 EndpointConditions</remarks>
    public static IEnumerable<ServiceEndpoint> Of(KubeObject slice) => slice.Root.Items("endpoints").Select(Read);

    private static ServiceEndpoint Read(JsonElement endpoint)
    {
        JsonElement conditions = endpoint.Get("conditions");
        bool ready = conditions.Bool("ready", absent: true);
        return new ServiceEndpoint
        {
            Addresses = Texts(endpoint.Items("addresses")), Ready = ready, Serving = conditions.Bool("serving", absent: ready),
            Terminating = conditions.Bool("terminating"), NodeName = endpoint.Text("nodeName"), Hostname = endpoint.Text("hostname"),
            ForZones = [.. endpoint.Get("hints").Items("forZones").Select(z => z.Text("name"))],
            ForNodes = [.. endpoint.Get("hints").Items("forNodes").Select(n => n.Text("name"))], TargetRef = endpoint.Get("targetRef"),
        };
    }

    private static string[] Texts(IEnumerable<JsonElement> items) =>
        [.. items.Where(i => i.ValueKind == JsonValueKind.String).Select(i => i.GetString()!)];
}

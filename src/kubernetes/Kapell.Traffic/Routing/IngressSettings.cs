using System.Text.Json.Serialization;

namespace Kapell.Traffic.Routing;

/// <summary>The settings of an ingress. They travel with each table, so a change needs no new process.</summary>
internal sealed record IngressSettings
{
    /// <summary>The addresses to listen on.</summary>
    public IReadOnlyList<string> Addresses { get; set; } = ["0.0.0.0"];

    /// <summary>The ports of Ingresses; 0 for none.</summary>
    public int HttpPort { get; set; } = 80;

    public int HttpsPort { get; set; } = 443;

    public int ApiServerPort { get; set; }

    /// <summary>The ports that this machine's components use.</summary>
    public IReadOnlyList<int> ReservedPorts { get; set; } = [];

    /// <summary>True if no other server is alive. All servers must come to the same status, whatever ports each has reserved.</summary>
    public bool IsAlone { get; set; } = true;

    public IReadOnlyList<string> Classes { get; set; } = [];

    public IReadOnlyList<string> TrustedProxies { get; set; } = [];

    /// <summary>The CIDRs of pods and Services, which an ExternalName reaches only by a Service's name.</summary>
    public IReadOnlyList<string> ClusterRanges { get; set; } = [];

    /// <summary>A word that all servers of the cluster share.</summary>
    public string Cluster { get; set; } = "";

    /// <summary>The address and port of <c>/metrics</c>; null for none.</summary>
    public string? MetricsAddress { get; set; }
}

/// <summary>The JSON that passes between the server and the traffic process.</summary>
[JsonSerializable(typeof(IngressSettings))]
[JsonSerializable(typeof(Dictionary<int, string>), TypeInfoPropertyName = "PortFaults")]
internal sealed partial class TrafficJson : JsonSerializerContext;

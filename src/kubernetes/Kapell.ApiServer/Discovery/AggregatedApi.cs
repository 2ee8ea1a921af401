using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.ApiServer.Aggregation;

/// <summary>A group version that an aggregated API server serves.</summary>
/// <param name="Service">The Service in front of that server.</param>
/// <param name="Bundle">The CA bundle for its certificate, as base64-encoded PEM. Empty: the system's trust store.</param>
/// <param name="Resources">Its discovery document; null until it has been fetched.</param>
public sealed record AggregatedApi(string Group, string Version, ObjectKey Service, int Port, string Bundle, bool SkipVerify,
    JsonObject? Resources)
{
    /// <summary>Reads an APIService; null if the APIService is local.</summary>
    public static AggregatedApi? Of(KubeObject apiService)
    {
        JsonObject spec = apiService.ToNode().Object("spec") ?? [];
        return spec.Object("service") is not { } service ? null : new AggregatedApi(
            spec.Text("group"), spec.Text("version"), new ObjectKey(service.Text("namespace"), service.Text("name")),
            (int)service.Long("port", 443), spec.Text("caBundle"),
            spec.Bool("insecureSkipTLSVerify"), null);
    }

    /// <summary>The DNS name that the aggregated API server's certificate must have.</summary>
    public string ServerName => $"{Service.Name}.{Service.Namespace}.svc";
}

using System.Net;
using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Core.Services;
using Kapell.Machinery;

namespace Kapell.Network.Ingress;

/// <summary>The target of an Ingress rule: the ready endpoints of a service port, or the host that an ExternalName names.</summary>
/// <param name="WhyNone">The body of the 503 response that is sent if the endpoint list is empty.</param>
internal sealed record IngressBackend(string WhyNone, IReadOnlyList<EndPoint> Endpoints)
{
    /// <summary>The guards that the request must pass.</summary>
    public IReadOnlyList<IngressGuard> Guards { get; init; } = [];

    public IngressTuning Tuning { get; init; } = IngressTuning.None;

    /// <summary>The rule's path, if it is a regular expression.</summary>
    public Regex? Pattern { get; init; }

    public string AppProtocol { get; init; } = "";

    public (bool IsTls, bool IsHttp2) Transport => (Tuning.Protocol ?? AppProtocol).ToLowerInvariant() switch
    {
        "https" or "kubernetes.io/wss" => (true, false),
        "grpc" or "h2c" or "http2" or "kubernetes.io/h2c" => (false, true),
        "grpcs" or "h2" => (true, true),
        _ => (false, false),
    };

    /// <param name="reference">A backend's <c>service</c>: name, and port by number or name.</param>
    public static IngressBackend Of(string space, JsonElement reference, KubeObject? service, IEnumerable<KubeObject> slices)
    {
        JsonElement wanted = reference.Get("port");
        JsonElement port = service is null ? default : service.Spec.Items("ports").FirstOrDefault(p =>
            wanted.Text("name").Length > 0 ? p.Text("name") == wanted.Text("name") : p.Long("port") == wanted.Long("number"));
        string name = $"{space}/{reference.Text("name")}:{(wanted.Text("name").Length > 0 ? wanted.Text("name") : wanted.Long("number"))}";

        // An ExternalName needs no ports of its own.
        long number = port.Get("targetPort").ValueKind == JsonValueKind.Number ? port.Long("targetPort")
            : port.Long("port", wanted.Long("number"));
        if (service?.Spec.Text("externalName").TrimEnd('.') is { Length: > 0 } host && service.Spec.Text("type") == "ExternalName"
            && number > 0)
        {
            return new IngressBackend("", [new DnsEndPoint(host, (int)number)]) { AppProtocol = port.Text("appProtocol") };
        }

        if (port.ValueKind != JsonValueKind.Object)
        {
            return new IngressBackend($"the service {name} does not exist, or has no such port", []);
        }

        List<EndPoint> found = [];
        foreach (KubeObject slice in slices.Where(static s => s.Root.Text("addressType") != "FQDN"))
        {
            foreach (JsonElement served in slice.Root.Items("ports").Where(p => p.Text("name") == port.Text("name")))
            {
                found.AddRange(ServiceEndpoint.Of(slice).Where(static e => e.Ready).SelectMany(static e => e.Addresses)
                    .Select(a => new IPEndPoint(IPAddress.Parse(a), (int)served.Long("port"))));
            }
        }

        return new IngressBackend($"the service {name} has no pod that is ready", found) { AppProtocol = port.Text("appProtocol") };
    }
}

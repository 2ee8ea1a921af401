using Kapell.Base;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Api;

/// <summary>Reads and checks the fields <c>Kind</c>, <c>Proxy</c> and <c>Connect.Native</c> of a service.</summary>
internal static class MeshInput
{
    public const string NoEnvoy = "Kapell's mesh works on layer 4, without xDS and layer-7 rules, so Envoy sidecars will not work";

    private const int NameLengthMax = 256;

    /// <summary>True for a path segment by the SPIFFE standard, which no URI parser can read as another name.</summary>
    public static bool IsServiceName(string name) =>
        name is { Length: > 0 and <= NameLengthMax } and not ("." or "..")
        && name.All(static c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.');

    /// <summary>Returns the service with its role in the mesh.</summary>
    /// <param name="connect">The service's block <c>Connect</c>.</param>
    public static Service WithMesh(this Service service, Fields fields, Fields connect)
    {
        string? kind = fields.OptionalText("Kind");
        Fields proxy = fields.Block("Proxy");
        bool isNative = connect.Switch("Native");
        if (kind is null)
        {
            ConsulException.ThrowIf(!proxy.IsBlank, $"Proxy needs the Kind {ServiceProxy.Kind}", 400);
            return isNative ? service with { Connect = new ServiceConnect(Native: true) } : service;
        }

        ConsulException.ThrowIf(kind != ServiceProxy.Kind, $"Kind {GoQuote.Of(kind)} is not supported: {NoEnvoy}", 400);
        ConsulException.ThrowIf(isNative, "A Proxy cannot also be Connect Native, only typical services", 400);
        ConsulException.ThrowIf(service.Port == 0, "Port must be set for a Connect proxy", 400);
        return service with { Kind = kind, Proxy = ProxyOf(proxy, defaultDestination: "") };
    }

    public static ServiceProxy ProxyOf(Fields fields, string defaultDestination)
    {
        RefuseEnvoyFields(fields);
        string destination = CatalogInput.Name(fields, "DestinationServiceName") is { Length: > 0 } given ? given : defaultDestination;
        ConsulException.ThrowIf(destination.Length == 0, "Proxy.DestinationServiceName must be non-empty for Connect proxy services", 400);
        Upstream[] upstreams = [.. fields.Blocks("Upstreams").Select(UpstreamOf)];
        int addresses = upstreams.DistinctBy(static one => (one.LocalBindAddress ?? "127.0.0.1", one.LocalBindPort)).Count();
        ConsulException.ThrowIf(addresses < upstreams.Length, "upstreams cannot contain duplicates by local bind address and port", 400);
        return new ServiceProxy(destination, fields.OptionalText("DestinationServiceID"), fields.OptionalText("LocalServiceAddress"),
            PortOf(fields, "LocalServicePort"), fields.Opaque("Config"), upstreams.NullIfEmpty());
    }

    /// <summary>Reads the protocol that a service speaks. The built-in proxies relay each as TCP.</summary>
    public static string? ProtocolOf(Fields fields, string name)
    {
        string? protocol = fields.OptionalText(name)?.ToLowerInvariant();
        bool isKnown = protocol is null or "tcp" or "http" or "http2" or "grpc";
        ConsulException.ThrowIf(!isKnown, $"{name} must be tcp, http, http2 or grpc", 400);
        return protocol;
    }

    private static Upstream UpstreamOf(Fields fields)
    {
        RefuseEnvoyFields(fields);
        fields.DemandDefaultScope("DestinationNamespace", "DestinationPartition");
        string type = fields.OptionalText("DestinationType") ?? "service";
        Upstream upstream = new(type, fields.Text("DestinationName"), fields.OptionalText("Datacenter"),
            fields.OptionalText("LocalBindAddress"), PortOf(fields, "LocalBindPort"), fields.Opaque("Config"));
        ConsulException.ThrowIf(type is not ("service" or "prepared_query"), $"unknown upstream destination type: {GoQuote.Of(type)}", 400);
        ConsulException.ThrowIf(upstream.DestinationName.Length == 0, "upstream destination name cannot be empty", 400);
        ConsulException.ThrowIf(upstream.LocalBindPort == 0, "upstream local bind port cannot be zero", 400);
        return upstream;
    }

    private static int PortOf(Fields fields, string name)
    {
        int port = fields.Number(name);
        ConsulException.ThrowIf(port is < 0 or > ushort.MaxValue, $"{name} {port} is no port", 400);
        return port;
    }

    private static void RefuseEnvoyFields(Fields fields)
    {
        foreach (string name in (string[])["Expose", "TransparentProxy", "EnvoyExtensions", "AccessLogs"])
        {
            ConsulException.ThrowIf(!fields.Block(name).IsBlank, $"{name} is not supported: {NoEnvoy}", 400);
        }

        foreach (string name in (string[])["DestinationPeer", "LocalBindSocketPath", "LocalBindSocketMode", "LocalServiceSocketPath"])
        {
            ConsulException.ThrowIf(fields.OptionalText(name) is not null, $"{name} is not supported: {NoEnvoy}", 400);
        }

        bool usesGateway = fields.Block("MeshGateway").Text("Mode") is not ("" or "none");
        ConsulException.ThrowIf(usesGateway, $"MeshGateway is not supported: {NoEnvoy}", 400);
        ConsulException.ThrowIf(fields.Text("Mode") is not ("" or "direct"), $"Mode must be direct: {NoEnvoy}", 400);
    }
}

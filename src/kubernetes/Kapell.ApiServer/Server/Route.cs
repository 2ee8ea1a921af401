using Kapell.ApiServer.Aggregation;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Core.Nodes;
using Kapell.Machinery;

namespace Kapell.ApiServer.Server;

/// <summary>A resolved request: the attributes to authorize, and the one handler that may act on them.</summary>
internal abstract record Route(RequestInfo Info)
{
    /// <summary>True for streams, which are exempt from the request timeout and from flow control.</summary>
    public virtual bool IsLongRunning => Info.Verb == "watch";

    /// <summary>A stored resource, or a subresource that the standard verbs serve.</summary>
    public sealed record Stored(RequestInfo Info, ResourceDefinition Definition, SubresourceDefinition? Subresource) : Route(Info);

    /// <summary>A resource or subresource with its own handler.</summary>
    public sealed record Endpoint(RequestInfo Info, ISubresourceEndpoint Handler) : Route(Info)
    {
        public override bool IsLongRunning => Handler.LongRunning(Info);
    }

    /// <summary>A path of an aggregated API server.</summary>
    public sealed record Aggregated(RequestInfo Info, AggregatedApi Api) : Route(Info)
    {
        // Kubernetes: pkg/controlplane/apiserver/config.go LongRunningFunc
        public override bool IsLongRunning =>
            Info.Verb is "watch" or "proxy" || Info.Subresource is "attach" or "exec" or "proxy" or "log" or "portforward";
    }

    /// <summary>Serves a non-resource URL: health, discovery, OpenAPI or an <see cref="IPathEndpoint"/>.</summary>
    public sealed record Page(RequestInfo Info) : Route(Info)
    {
        public override bool IsLongRunning => base.IsLongRunning || Info.Path == TunnelProtocol.Path;
    }

    /// <summary>A request that no handler serves. It is authorized first, so that the refusal tells a stranger nothing.</summary>
    /// <param name="Status">The response; null for the plain 404 page of an unknown group version.</param>
    /// <param name="IsKnownResource">True if the resource exists, so that its name may label metrics.</param>
    public sealed record Refused(RequestInfo Info, Status? Status, bool IsKnownResource = false) : Route(Info);
}

namespace Kapell.Conformance.Etcd;

/// <summary>The implementation that a test runs against.</summary>
public enum StoreKind
{
    Kapell,
    Upstream,

    /// <summary>Kapell's store behind its <c>grpc-proxy</c>.</summary>
    Proxied,
}

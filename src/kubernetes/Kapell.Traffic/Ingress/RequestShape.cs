using Kapell.Transport.Traffic;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Traffic.Ingress;

/// <summary>Which transfers a request needs. It is found once, because a lookup of a feature is slow in the native program.</summary>
/// <param name="IsToHttp2">True if the backend gets the request by HTTP/2, and so can send a window of its response ahead.</param>
/// <param name="IsGrpc">True for a gRPC call to such a backend.</param>
internal readonly record struct RequestShape(bool HasBody, bool IsUpgrade, bool IsToHttp2, bool IsGrpc)
{
    /// <summary>
    /// The room with which the request finishes. WebSockets and gRPC streams are many and mostly idle, so the former reserve no buffers,
    /// and the latter no window.
    /// </summary>
    public int ReservedBytes => (HasBody ? Transfer.ReservedBytes : 0) + (IsUpgrade ? 0 : Transfer.ReservedBytes)
        + (IsToHttp2 && !IsGrpc ? Transfer.WindowBytes : 0);

    public static RequestShape Of(HttpContext context, IngressBackend backend)
    {
        bool hasBody = context.Features.Get<IHttpRequestBodyDetectionFeature>()?.CanHaveBody != false;
        bool isUpgrade = context.Features.Get<IHttpUpgradeFeature>()?.IsUpgradableRequest == true
            || context.Features.Get<IHttpExtendedConnectFeature>()?.IsExtendedConnect == true;
        bool isToHttp2 = backend.Transport.IsHttp2 && !isUpgrade;
        bool isGrpc = isToHttp2 && context.Request.ContentType?.StartsWith("application/grpc", StringComparison.OrdinalIgnoreCase) == true;
        return new RequestShape(hasBody, isUpgrade, isToHttp2, isGrpc);
    }
}

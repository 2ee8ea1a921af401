using Kapell.Transport.Traffic;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Traffic.Ingress;

/// <summary>Which transfers a request needs. It is found once, because a lookup of a feature is slow in the native program.</summary>
internal readonly record struct RequestShape(bool HasBody, bool IsUpgrade)
{
    /// <summary>The room with which the request always finishes. WebSockets are many and mostly idle, so they reserve none.</summary>
    public int ReservedBytes => (HasBody ? Transfer.ReservedBytes : 0) + (IsUpgrade ? 0 : Transfer.ReservedBytes);

    public static RequestShape Of(HttpContext context) => new(
        HasBody: context.Features.Get<IHttpRequestBodyDetectionFeature>()?.CanHaveBody != false,
        IsUpgrade: context.Features.Get<IHttpUpgradeFeature>()?.IsUpgradableRequest == true
            || context.Features.Get<IHttpExtendedConnectFeature>()?.IsExtendedConnect == true);
}

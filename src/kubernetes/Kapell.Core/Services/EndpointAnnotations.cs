namespace Kapell.Core.Services;

/// <summary>The annotations of Endpoints and EndpointSlices that controllers write and the service proxy reads.</summary>
public static class EndpointAnnotations
{
    /// <summary>The time of the pod or service change that caused the object's last update.</summary>
    public const string TriggerTime = "endpoints.kubernetes.io/last-change-trigger-time";
}

using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Proxy;

/// <summary>The log messages of the proxies, in one place so that their texts are constant and easy to find.</summary>
internal static partial class ProxyLog
{
    [LoggerMessage(EventId = 1041, Level = LogLevel.Warning,
        Message = "deactivated endpoint {Address}, tried again every {Interval}: {Reason}")]
    public static partial void EndpointDeactivated(ILogger logger, string address, TimeSpan interval, string reason);

    [LoggerMessage(EventId = 1042, Level = LogLevel.Information, Message = "activated {Address}")]
    public static partial void EndpointActivated(ILogger logger, string address);

    [LoggerMessage(EventId = 1043, Level = LogLevel.Warning,
        Message = "failed to activate endpoint {Address} (stay inactive for another {Interval}): {Reason}")]
    public static partial void EndpointStaysInactive(ILogger logger, string address, TimeSpan interval, string reason);

    [LoggerMessage(EventId = 1045, Level = LogLevel.Information, Message = "endpoints are now {Endpoints}")]
    public static partial void EndpointsSynced(ILogger logger, string endpoints);

    [LoggerMessage(EventId = 1046, Level = LogLevel.Warning, Message = "failed to fetch the member list from {Address}: {Reason}")]
    public static partial void EndpointSyncFailed(ILogger logger, string address, string reason);

    [LoggerMessage(EventId = 1047, Level = LogLevel.Information, Message = "registered {Address} with lease of {Ttl} s")]
    public static partial void Registered(ILogger logger, string address, int ttl);

    [LoggerMessage(EventId = 1048, Level = LogLevel.Warning, Message = "{Address} could not be registered, retrying: {Reason}")]
    public static partial void RegistrationFailed(ILogger logger, string address, string reason);

    [LoggerMessage(EventId = 1097, Level = LogLevel.Warning, Message = "{Address} is unavailable, preferring other endpoints: {Reason}")]
    public static partial void EndpointLost(ILogger logger, string address, string reason);

    [LoggerMessage(EventId = 1098, Level = LogLevel.Information, Message = "{Address} is available again")]
    public static partial void EndpointFound(ILogger logger, string address);

    [LoggerMessage(EventId = 1058, Level = LogLevel.Information, Message = "waiting for linearized read from cluster to recover ordering")]
    public static partial void RecoveringOrder(ILogger logger);

    [LoggerMessage(EventId = 1059, Level = LogLevel.Warning, Message = "ordering recovery failed, retrying in 1s: {Reason}")]
    public static partial void OrderNotRecovered(ILogger logger, string reason);

    [LoggerMessage(EventId = 1099, Level = LogLevel.Warning,
        Message = "the newest revision is not known before a client's first read: {Reason}")]
    public static partial void OrderUnknown(ILogger logger, string reason);

    [LoggerMessage(EventId = 1100, Level = LogLevel.Information, Message = "serving cached reads under lease {LeaseId:x} of {Member}")]
    public static partial void LeasingHeld(ILogger logger, string member, long leaseId);

    [LoggerMessage(EventId = 1101, Level = LogLevel.Warning,
        Message = "the lease for cached reads could not be granted or renewed, trying again in 1s: {Reason}")]
    public static partial void LeasingInterrupted(ILogger logger, string reason);

    [LoggerMessage(EventId = 1102, Level = LogLevel.Warning,
        Message = "lease {LeaseId:x} of the leasing keys was not revoked, writers may wait until it ends: {Reason}")]
    public static partial void LeasingNotRevoked(ILogger logger, long leaseId, string reason);
}

using Microsoft.Extensions.Logging;

namespace Kapell.Consul;

/// <summary>Everything that a Consul agent logs.</summary>
internal static partial class Log
{
    [LoggerMessage(2, LogLevel.Warning, "INSECURE: {What}")]
    public static partial void Insecure(ILogger log, string what);

    [LoggerMessage(3, LogLevel.Information, "{What}")]
    public static partial void Notice(ILogger log, string what);

    [LoggerMessage(4, LogLevel.Warning, "{What} failed: {Why}")]
    public static partial void Failed(ILogger log, string what, string why);

    [LoggerMessage(20, LogLevel.Warning, "{What}")]
    public static partial void Warning(ILogger log, string what);

    [LoggerMessage(5, LogLevel.Error, "{What} failed unexpectedly")]
    public static partial void Crashed(ILogger log, Exception e, string what);

    [LoggerMessage(EventId = 21, Message = "check {Check} is now {Status}")]
    public static partial void CheckChanged(ILogger log, LogLevel level, string check, string status);
}

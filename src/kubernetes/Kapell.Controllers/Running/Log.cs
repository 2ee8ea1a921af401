using Microsoft.Extensions.Logging;

namespace Kapell.Controllers.Running;

internal static partial class Log
{
    [LoggerMessage(1, LogLevel.Information, "started controllers ({Count}): {Names}")]
    public static partial void Started(ILogger log, int count, string names);

    [LoggerMessage(2, LogLevel.Warning, "{Controller}: {Message}")]
    public static partial void Trouble(ILogger log, string controller, string message);

    [LoggerMessage(4, LogLevel.Error, "{Controller} ended and is started again in {Seconds} s")]
    public static partial void Ended(ILogger log, Exception? exception, string controller, double seconds);
}

using Microsoft.Extensions.Logging;

namespace Kapell.Autoscaler;

internal static partial class Log
{
    [LoggerMessage(1, LogLevel.Information, "{Change}")]
    public static partial void ScaledUp(ILogger log, string change);

    [LoggerMessage(2, LogLevel.Information, "node {Node}: {Result}")]
    public static partial void Removed(ILogger log, string node, string result);

    [LoggerMessage(3, LogLevel.Warning, "scaling round failed: {Message}")]
    public static partial void RoundFailed(ILogger log, string message);
}

using Microsoft.Extensions.Logging;

namespace Kapell.Scheduler;

/// <summary>The scheduler's log messages.</summary>
internal static partial class Log
{
    [LoggerMessage(1, LogLevel.Information, "pod {Pod} bound to node {Node}")]
    public static partial void Bound(ILogger log, string pod, string node);

    [LoggerMessage(2, LogLevel.Warning, "binding pod {Pod} to node {Node} failed: {Why}")]
    public static partial void BindingFailed(ILogger log, string pod, string node, string why);

    [LoggerMessage(3, LogLevel.Information, "no node for pod {Pod}: {Why}")]
    public static partial void NoNode(ILogger log, string pod, string why);

    [LoggerMessage(4, LogLevel.Warning, "the condition of pod {Pod} could not be written: {Why}")]
    public static partial void StatusFailed(ILogger log, string pod, string why);

    [LoggerMessage(5, LogLevel.Error, "{What} failed unexpectedly; the scheduler goes on")]
    public static partial void Broke(ILogger log, Exception exception, string what);

    [LoggerMessage(6, LogLevel.Warning, "scheduling goes on without an extender: {Why}")]
    public static partial void ExtenderIgnored(ILogger log, string why);
}

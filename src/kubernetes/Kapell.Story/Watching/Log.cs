using Microsoft.Extensions.Logging;

namespace Kapell.Story.Watching;

internal static partial class Log
{
    [LoggerMessage(1, LogLevel.Information, "the watch of {Resource} ended, and is opened again: {Reason}")]
    public static partial void WatchBroke(ILogger log, string resource, string reason);

    [LoggerMessage(2, LogLevel.Information, "{Resources} resources are watched")]
    public static partial void Watches(ILogger log, int resources);

    [LoggerMessage(3, LogLevel.Warning, "the history has a gap: {Reason}")]
    public static partial void Gap(ILogger log, string reason);
}

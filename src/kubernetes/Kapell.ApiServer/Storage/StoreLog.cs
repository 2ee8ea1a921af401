using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Storage;

/// <summary>The log messages of the storage layer.</summary>
internal static partial class StoreLog
{
    [LoggerMessage(4101, LogLevel.Warning, "compaction of the store failed: {Why}")]
    public static partial void CompactionFailed(ILogger log, string why);

    [LoggerMessage(4102, LogLevel.Warning, "the watch on the store ended; caches are stale until it is back: {Why}")]
    public static partial void MirrorBroken(ILogger log, string why);

    [LoggerMessage(4104, LogLevel.Information, "the watch on the store is back, at revision {Revision}")]
    public static partial void MirrorBack(ILogger log, long revision);

    [LoggerMessage(4105, LogLevel.Warning,
        "the store has lost revision {Revision}, as after a restore from a backup: reloading the watch caches. If the store is empty, "
            + "restart this server to create the default roles")]
    public static partial void StoreWentBack(ILogger log, long revision);

    [LoggerMessage(4103, LogLevel.Error, "the stored object {Key} is not readable and is left out: {Why}")]
    public static partial void Unreadable(ILogger log, string key, string why);
}

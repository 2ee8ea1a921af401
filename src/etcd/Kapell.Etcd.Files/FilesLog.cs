using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Files;

/// <summary>The log messages of backups, in one place so that their texts are constant and easy to find.</summary>
internal static partial class FilesLog
{
    [LoggerMessage(EventId = 1074, Level = LogLevel.Information, Message = "backup of revision {Revision} in {Directory}: {Bytes} bytes")]
    public static partial void BackupTaken(ILogger logger, long revision, string directory, long bytes);

    [LoggerMessage(EventId = 1075, Level = LogLevel.Error,
        Message = "backup to {Directory} failed and will be retried; the store keeps running: {Reason}")]
    public static partial void BackupFailed(ILogger logger, string directory, string reason);

    [LoggerMessage(EventId = 1076, Level = LogLevel.Warning,
        Message = "the backup's log has a gap after entry {Last}, entries continue at {Next}: starting a new backup")]
    public static partial void BackupGap(ILogger logger, ulong last, ulong next);

    [LoggerMessage(EventId = 1077, Level = LogLevel.Information, Message = "backup {Directory} is older than the retention and deleted")]
    public static partial void BackupDeleted(ILogger logger, string directory);

    [LoggerMessage(EventId = 1080, Level = LogLevel.Warning,
        Message = "new backups go to {Directory}, because they do not continue those in {Before}: {Reason}")]
    public static partial void BackupHistoryBegun(ILogger logger, string directory, string before, string reason);

    [LoggerMessage(EventId = 1081, Level = LogLevel.Warning, Message = "backup {Directory} is left as it is and never deleted: {Reason}")]
    public static partial void BackupUnreadable(ILogger logger, string directory, string reason);
}

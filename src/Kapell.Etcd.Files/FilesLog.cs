using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Files;

/// <summary>The log messages of backups, in one place so that their texts are constant and easy to find.</summary>
internal static partial class FilesLog
{
    [LoggerMessage(EventId = 1074, Level = LogLevel.Information, Message = "backup of revision {Revision} in {Directory}: {Bytes} bytes")]
    public static partial void BackupTaken(ILogger logger, long revision, string directory, long bytes);

    [LoggerMessage(EventId = 1075, Level = LogLevel.Error,
        Message = "backups to {Directory} fail, the store goes on without; tried again soon: {Reason}")]
    public static partial void BackupFailed(ILogger logger, string directory, string reason);

    [LoggerMessage(EventId = 1076, Level = LogLevel.Warning,
        Message = "the backup's log has a gap behind entry {Last}, entries go on at {Next}: a new backup is begun")]
    public static partial void BackupGap(ILogger logger, ulong last, ulong next);

    [LoggerMessage(EventId = 1077, Level = LogLevel.Information, Message = "backup {Directory} is older than the retention and deleted")]
    public static partial void BackupDeleted(ILogger logger, string directory);

    [LoggerMessage(EventId = 1080, Level = LogLevel.Warning,
        Message = "what is backed up from now on goes to {Directory}, as it does not join on to {Before}: {Reason}")]
    public static partial void BackupHistoryBegun(ILogger logger, string directory, string before, string reason);

    [LoggerMessage(EventId = 1081, Level = LogLevel.Warning, Message = "backup {Directory} is left as it is and never deleted: {Reason}")]
    public static partial void BackupUnreadable(ILogger logger, string directory, string reason);
}

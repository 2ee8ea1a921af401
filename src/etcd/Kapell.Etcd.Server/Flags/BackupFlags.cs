using Kapell.Base;
using Kapell.Etcd.Files.Backups;

namespace Kapell.Etcd.Server.Flags;

/// <summary>The flags for the backup directory, interval and retention. etcd does not have them.</summary>
internal sealed class BackupFlags
{
    private readonly FlagValue<string> _backupDir;
    private readonly FlagValue<TimeSpan> _backupInterval;
    private readonly FlagValue<TimeSpan> _backupRetention;

    public BackupFlags(FlagSet flags)
    {
        _backupDir = flags.String("backup-dir", "",
            "Keep backups here, best on another disk: periodic full backups and a log of all changes since. `etcdutl restore` "
                + "restores any revision or time.");
        _backupInterval = flags.Duration("backup-interval", TimeSpan.FromHours(1), "Time between two full backups.");
        _backupRetention = flags.Duration("backup-retention", TimeSpan.FromDays(7),
            "How far back a point in time can be restored; older backups are deleted.");
    }

    /// <summary>Returns the backup settings; null if backups are disabled.</summary>
    /// <param name="dataDirectory">The member's data directory.</param>
    /// <exception cref="FlagException">The backup directory is inside the data directory, or a duration is out of range.</exception>
    public BackupSettings? Settings(string dataDirectory)
    {
        if (_backupDir.Value.Length == 0)
        {
            return null;
        }

        string directory = Path.GetFullPath(_backupDir.Value);
        string data = Path.GetFullPath(dataDirectory) + Path.DirectorySeparatorChar;
        string? wrong = (directory + Path.DirectorySeparatorChar).StartsWith(data, StringComparison.Ordinal)
            ? "--backup-dir must not lie in --data-dir: losing the data would lose the backups too"
            : _backupInterval.Value < TimeSpan.FromSeconds(1)
            ? $"--backup-interval must be at least 1s (set to {GoDuration.Format(_backupInterval.Value)})"
            : _backupRetention.Value < TimeSpan.Zero
            ? $"--backup-retention must not be negative (set to {GoDuration.Format(_backupRetention.Value)})"
            : null;
        return wrong is null ? new BackupSettings(directory, _backupInterval.Value, _backupRetention.Value)
            : throw new FlagException(wrong);
    }
}

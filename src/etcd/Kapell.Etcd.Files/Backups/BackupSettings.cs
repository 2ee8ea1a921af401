namespace Kapell.Etcd.Files.Backups;

/// <summary>The location, interval and retention of a member's backups.</summary>
/// <param name="Directory">The backup directory, ideally on another disk. Members of several clusters may share it.</param>
/// <param name="Interval">The time between full backups; changes in between go into the older one's log.</param>
/// <param name="Retention">How far back a point in time can be restored.</param>
public sealed record BackupSettings(string Directory, TimeSpan Interval, TimeSpan Retention);

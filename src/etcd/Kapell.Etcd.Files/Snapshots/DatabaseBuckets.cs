namespace Kapell.Etcd.Files.Snapshots;

/// <summary>The bucket and key names in etcd's bbolt database.</summary>
/// <remarks>etcd: server/storage/schema/bucket.go</remarks>
internal static class DatabaseBuckets
{
    public const string Key = "key";
    public const string Meta = "meta";
    public const string Lease = "lease";
    public const string Alarm = "alarm";
    public const string Members = "members";
    public const string Auth = "auth";
    public const string AuthUsers = "authUsers";
    public const string AuthRoles = "authRoles";
    public const string ConsistentIndex = "consistent_index";
    public const string Term = "term";
    public const string ConfState = "confState";
    public const string StorageVersion = "storageVersion";
    public const string ScheduledCompaction = "scheduledCompactRev";
    public const string FinishedCompaction = "finishedCompactRev";
    public const string AuthEnabled = "authEnabled";
    public const string AuthRevision = "authRevision";

    /// <summary>
    /// Buckets that etcd expects but Kapell leaves empty. Without a cluster version, any etcd version can restore the snapshot.
    /// </summary>
    public static readonly string[] AlwaysEmpty = ["cluster", "members_removed"];
}

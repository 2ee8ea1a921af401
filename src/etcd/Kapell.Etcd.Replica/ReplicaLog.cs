using Kapell.Raft;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Replica;

/// <summary>All log messages of a replica, in one place so that their texts are constant and easy to find.</summary>
internal static partial class ReplicaLog
{
    [LoggerMessage(EventId = 1001, Level = LogLevel.Information, Message = "{MemberId} became {Role} at term {Term}, leader {Leader}")]
    public static partial void LeaderChanged(ILogger logger, string memberId, string role, Term term, MemberId leader);

    [LoggerMessage(EventId = 1003, Level = LogLevel.Information, Message = "saved snapshot: checkpoint at entry {Index}, {Bytes} bytes")]
    public static partial void CheckpointTaken(ILogger logger, ulong index, long bytes);

    [LoggerMessage(EventId = 1004, Level = LogLevel.Warning,
        Message = "a checkpoint failed; the log is kept, and it is tried again later: {Reason}")]
    public static partial void CheckpointFailed(ILogger logger, string reason);

    [LoggerMessage(EventId = 1014, Level = LogLevel.Information,
        Message = "applied snapshot: the leader's checkpoint at entry {Index} replaced the store")]
    public static partial void CheckpointInstalled(ILogger logger, ulong index);

    [LoggerMessage(EventId = 1015, Level = LogLevel.Information, Message = "members are now {Members}")]
    public static partial void MembersChanged(ILogger logger, string members);

    [LoggerMessage(EventId = 1017, Level = LogLevel.Warning, Message = "dropped a Raft message from member {Member}: {Result}")]
    public static partial void MessageRefused(ILogger logger, MemberId member, StepResult result);

    [LoggerMessage(EventId = 1060, Level = LogLevel.Warning,
        Message = "slow disk: the log took {Seconds:F1} s for {Bytes} bytes, {AppendSeconds:F1} s of it before the flush")]
    public static partial void SlowDisk(ILogger logger, double seconds, long bytes, double appendSeconds);

    [LoggerMessage(EventId = 1062, Level = LogLevel.Warning,
        Message = "cannot delete the released log segment {Path}; the next start deletes it: {Reason}")]
    public static partial void SegmentNotDeleted(ILogger logger, string path, string reason);

    [LoggerMessage(
        EventId = 1061, Level = LogLevel.Warning,
        Message = "apply request took too long: {Seconds:F2} s for a batch of {Entries}, {WaitSeconds:F2} s of it behind readers; expected "
            + "{ExpectedSeconds} s")]
    public static partial void SlowApply(ILogger logger, int entries, double seconds, double waitSeconds, double expectedSeconds);

    [LoggerMessage(EventId = 1063, Level = LogLevel.Warning,
        Message = "cannot prepare the next log segment; it is written anew when it is needed: {Reason}")]
    public static partial void SegmentNotPrepared(ILogger logger, string reason);

    [LoggerMessage(EventId = 1064, Level = LogLevel.Warning,
        Message = "value files have blocked this member for {Seconds} s: it stops its heartbeats, so that another member can lead. Check "
            + "the disk, use smaller ranges in transactions and sorts, or raise --values-in-memory-bytes")]
    public static partial void ValueFilesStall(ILogger logger, double seconds);

    [LoggerMessage(EventId = 1065, Level = LogLevel.Warning,
        Message = "cannot keep the entries that a member needs after its snapshot: {Reason}. It will get another snapshot; if this "
            + "repeats, free disk space here, write less, or give that member a faster disk or network")]
    public static partial void SpillDropped(ILogger logger, string reason);

    [LoggerMessage(EventId = 1079, Level = LogLevel.Information, Message = "learner {Member} has caught up and becomes a voter")]
    public static partial void Promoting(ILogger logger, MemberId member);

    [LoggerMessage(
        EventId = 1080, Level = LogLevel.Warning,
        Message = "the disk of {Directory} is full: the reserve of {MiB} MiB is released; updates and deletions continue, and new keys are "
            + "refused until there is room")]
    public static partial void ReserveGivenUp(ILogger logger, string directory, long miB);

    [LoggerMessage(EventId = 1081, Level = LogLevel.Information, Message = "the disk of {Directory} has room again: new keys are accepted")]
    public static partial void ReserveBack(ILogger logger, string directory);

    [LoggerMessage(EventId = 1082, Level = LogLevel.Warning, Message = "cannot check or reserve disk space in {Directory}: {Reason}")]
    public static partial void ReserveFailed(ILogger logger, string directory, string reason);

    [LoggerMessage(EventId = 1083, Level = LogLevel.Warning,
        Message = "writes are refused: the disk of {Directory} must keep {MiB} MiB free for log and checkpoint; delete keys and compact")]
    public static partial void NoRoomForValues(ILogger logger, string directory, long miB);
}

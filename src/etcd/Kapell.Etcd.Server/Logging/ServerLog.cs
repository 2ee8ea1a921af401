using Kapell.Raft;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Server.Logging;

/// <summary>The log messages of the server, in one place so that their texts are constant and easy to find.</summary>
internal static partial class ServerLog
{
    [LoggerMessage(EventId = 1000, Level = LogLevel.Information, Message = "loaded from {Directory}: {Story}")]
    public static partial void Loaded(ILogger logger, string directory, string story);

    [LoggerMessage(EventId = 998, Level = LogLevel.Warning, Message = "{Notice}")]
    public static partial void Notice(ILogger logger, string notice);

    [LoggerMessage(
        EventId = 999, Level = LogLevel.Information,
        Message = "starting an etcd server: version {EtcdVersion}, {Name} in {DataDir}; a checkpoint when {SnapshotCount} entries have "
            + "come "
            + "and {CheckpointMebibytesMin} MiB of log, more of a large store; {SnapshotCatchupEntries} stay for "
            + "members that lag, {CatchupEntriesAlone} while there is no other member; heartbeat {HeartbeatInterval} ms, "
            + "election {ElectionTimeout} ms; quota {QuotaBackendBytes} bytes; v2 {V2Deprecation}")]
    public static partial void Starting(
        ILogger logger, string etcdVersion, string name, string dataDir, ulong snapshotCount, long checkpointMebibytesMin,
        int snapshotCatchupEntries,
        int catchupEntriesAlone, int heartbeatInterval, int electionTimeout, long quotaBackendBytes, string v2Deprecation);

    [LoggerMessage(EventId = 1034, Level = LogLevel.Information, Message = "closing etcd server {Name} of {DataDir}")]
    public static partial void Closing(ILogger logger, string name, string dataDir);

    [LoggerMessage(EventId = 1035, Level = LogLevel.Information, Message = "closed etcd server {Name} of {DataDir}")]
    public static partial void Closed(ILogger logger, string name, string dataDir);

    [LoggerMessage(EventId = 1002, Level = LogLevel.Information, Message = "serving client traffic on {Addresses}")]
    public static partial void Serving(ILogger logger, string addresses);

    [LoggerMessage(EventId = 1005, Level = LogLevel.Warning,
        Message = "{Used} bytes of the quota of {Quota} are used: writes are refused until there is space")]
    public static partial void NoSpace(ILogger logger, long used, long quota);

    [LoggerMessage(EventId = 1112, Level = LogLevel.Warning, Message = "writes that add data are refused: {Reason}")]
    public static partial void NoMemory(ILogger logger, string reason);

    [LoggerMessage(EventId = 1006, Level = LogLevel.Information, Message = "auto compaction at revision {Revision}")]
    public static partial void AutoCompacted(ILogger logger, long revision);

    [LoggerMessage(EventId = 1007, Level = LogLevel.Warning, Message = "auto compaction at revision {Revision} refused: {Reason}")]
    public static partial void AutoCompactionRefused(ILogger logger, long revision, string reason);

    [LoggerMessage(EventId = 1010, Level = LogLevel.Information, Message = "connected to peer {Member} ({Lane})")]
    public static partial void PeerConnected(ILogger logger, MemberId member, string lane);

    [LoggerMessage(EventId = 1011, Level = LogLevel.Warning,
        Message = "lost the connection to peer {Member} ({Lane}), trying again: {Reason}")]
    public static partial void PeerTrouble(ILogger logger, MemberId member, string lane, string reason);

    [LoggerMessage(EventId = 1012, Level = LogLevel.Information,
        Message = "sent database snapshot: a checkpoint of {Bytes} bytes, to {Member}")]
    public static partial void SnapshotSent(ILogger logger, MemberId member, long bytes);

    [LoggerMessage(EventId = 1013, Level = LogLevel.Warning,
        Message = "a checkpoint for {Member} was not delivered and will be sent again: {Reason}")]
    public static partial void SnapshotRefused(ILogger logger, MemberId member, string reason);

    [LoggerMessage(EventId = 1016, Level = LogLevel.Warning, Message = "refused peer {Member} on {Path}: {Reason}")]
    public static partial void PeerRefused(ILogger logger, string member, string path, string reason);

    [LoggerMessage(
        EventId = 1020, Level = LogLevel.Information,
        Message = "published local member to cluster through raft: {MemberId} {Name} [{ClientUrls}] in cluster {ClusterId}")]
    public static partial void Published(ILogger logger, string memberId, string name, string clientUrls, string clusterId);

    [LoggerMessage(EventId = 1021, Level = LogLevel.Information, Message = "enabled capabilities for version {Version}")]
    public static partial void Capabilities(ILogger logger, string version);

    /// <summary>Tells systemd that this process serves, and logs if that fails.</summary>
    public static void NotifyReady(ILogger logger)
    {
        if (Storage.ServiceManager.Take().Ready("serving") is { } fault)
        {
            Notice(logger, fault);
        }
    }

    [LoggerMessage(EventId = 1022, Level = LogLevel.Information, Message = "ready to serve client requests")]
    public static partial void ReadyToServe(ILogger logger);

    [LoggerMessage(
        EventId = 1026, Level = LogLevel.Warning,
        Message = "no leader after {Seconds} s: serving what this member had when it stopped; writes and linearizable reads wait for a "
            + "majority")]
    public static partial void ServesAlone(ILogger logger, double seconds);

    [LoggerMessage(EventId = 1023, Level = LogLevel.Warning, Message = "{Reason}")]
    public static partial void Removed(ILogger logger, string reason);

    [LoggerMessage(EventId = 1025, Level = LogLevel.Warning, Message = "client certificate authentication failed: {Subject}: {Reason}")]
    public static partial void CertificateRefused(ILogger logger, string subject, string reason);

    [LoggerMessage(EventId = 1110, Level = LogLevel.Warning,
        Message = "{File} was changed and cannot be read, still using the previous certificate: {Reason}")]
    public static partial void CertificateUnreadable(ILogger logger, string file, string reason);

    [LoggerMessage(EventId = 1111, Level = LogLevel.Warning, Message = "the peer addresses in {File} cannot be read: {Reason}")]
    public static partial void PeerAddressesUnreadable(ILogger logger, string file, string reason);

    [LoggerMessage(EventId = 1040, Level = LogLevel.Information, Message = "ready to proxy client requests to {Endpoints}")]
    public static partial void GatewayReady(ILogger logger, string endpoints);

    [LoggerMessage(EventId = 1044, Level = LogLevel.Information, Message = "started gRPC proxy on {Address} for {Endpoints}")]
    public static partial void ProxyStarted(ILogger logger, string address, string endpoints);

    [LoggerMessage(EventId = 1050, Level = LogLevel.Information, Message = "discovered the initial cluster {Members}")]
    public static partial void Discovered(ILogger logger, string members);

    [LoggerMessage(EventId = 1051, Level = LogLevel.Information,
        Message = "{Found} of {Size} initial members are in the discovery service")]
    public static partial void DiscoveryWaits(ILogger logger, int found, int size);

    [LoggerMessage(EventId = 1052, Level = LogLevel.Warning,
        Message = "the discovery service did not answer ({Reason}), next try in {Pause}")]
    public static partial void DiscoveryFailed(ILogger logger, string reason, TimeSpan pause);

    [LoggerMessage(EventId = 1053, Level = LogLevel.Information, Message = "setting member local address {LocalAddr}")]
    public static partial void LocalAddress(ILogger logger, string localAddr);

    [LoggerMessage(EventId = 1054, Level = LogLevel.Warning,
        Message = "unable to set a member local address due to lack of suitable local addresses in {AdvertisePeerUrls}")]
    public static partial void NoLocalAddress(ILogger logger, string advertisePeerUrls);

    [LoggerMessage(EventId = 1008, Level = LogLevel.Critical, Message = "this member cannot go on")]
    public static partial void Failed(ILogger logger, Exception cause);

    [LoggerMessage(EventId = 1070, Level = LogLevel.Critical, Message = "the members' content is not the same: {Difference}")]
    public static partial void MembersDiffer(ILogger logger, string difference);

    [LoggerMessage(EventId = 1071, Level = LogLevel.Warning,
        Message = "the alarm CORRUPT for {Member} could not be raised and will be retried: {Reason}")]
    public static partial void AlarmNotRaised(ILogger logger, string member, string reason);

    [LoggerMessage(EventId = 1072, Level = LogLevel.Information,
        Message = "starting initial corruption check, once entry {Committed} is applied")]
    public static partial void InitialCheckBegins(ILogger logger, LogIndex committed);

    [LoggerMessage(EventId = 1073, Level = LogLevel.Information,
        Message = "initial corruption checking passed; no corruption; other members compared: {Members}")]
    public static partial void InitialCheckPassed(ILogger logger, int members);

    [LoggerMessage(EventId = 1078, Level = LogLevel.Information,
        Message = "asked to defragment: {Live} of {Held} bytes are in use and space is reclaimed automatically")]
    public static partial void Defragmented(ILogger logger, long live, long held);

    [LoggerMessage(EventId = 1199, Level = LogLevel.Error, Message = "{Damage}")]
    public static partial void ValueDamaged(ILogger logger, string damage);

    [LoggerMessage(EventId = 1190, Level = LogLevel.Warning,
        Message = "repaired a value of the key \"{Key}\" from member {Member:x}; check this member's disk")]
    public static partial void ValueRepaired(ILogger logger, string key, ulong member);

    [LoggerMessage(EventId = 1191, Level = LogLevel.Error, Message = "cannot repair a value of the key \"{Key}\": {Reason}")]
    public static partial void ValueNotRepaired(ILogger logger, string key, string reason);

    [LoggerMessage(EventId = 1192, Level = LogLevel.Warning, Message = "no copy of the damaged file is kept: {Reason}")]
    public static partial void DamagedFileNotKept(ILogger logger, string reason);

    [LoggerMessage(EventId = 1193, Level = LogLevel.Error,
        Message = "{File} is damaged at offset {Offset}: {Reason}. A new checkpoint replaces it; check this member's disk")]
    public static partial void FileDamaged(ILogger logger, string file, long offset, string reason);

    [LoggerMessage(EventId = 1194, Level = LogLevel.Error, Message = "cannot verify the checkpoint and the log: {Reason}")]
    public static partial void FilesNotVerified(ILogger logger, string reason);
}

namespace Kapell.Etcd.Server.Peers;

/// <summary>
/// The paths and headers of the peer protocol. A member opens two streams to each peer by HTTP upgrade (<see cref="UpgradeName"/>), one for
/// small messages and one for large, so that heartbeats never queue behind entries. A checkpoint is a separate request.
/// </summary>
internal static class PeerProtocol
{
    public const string UpgradeName = "kapell-raft-1";
    public const string StreamPath = "/kapell/raft/stream";
    public const string ProbePath = "/kapell/raft/probe";
    public const string SnapshotPath = "/kapell/raft/snapshot";
    public const string MembersPath = "/members";
    public const string ViewPath = "/kapell/cluster";
    public const string RenewalsPath = "/kapell/leases";

    /// <summary>etcd's path for renewing one lease, used with members that predate <see cref="RenewalsPath"/>.</summary>
    public const string KeepAlivePath = "/leases";
    public const string TimeToLivePath = "/leases/internal";
    public const string HashPath = "/members/hashkv";
    public const string ComparePath = "/kapell/compare";
    public const string PromotePath = "/members/promote/";

    // The header names match etcd's.
    // etcd: server/etcdserver/api/rafthttp/http.go
    public const string ClusterHeader = "X-Etcd-Cluster-ID";
    public const string FromHeader = "X-Server-From";
    public const string ToHeader = "X-Raft-To";

    /// <summary>
    /// The response header that lists the non-Raft messages which a stream's receiver accepts. Older versions do not send it.
    /// </summary>
    public const string TakesHeader = "X-Kapell-Takes";

    /// <summary>The value in <see cref="TakesHeader"/> for lease renewal requests and responses.</summary>
    public const string TakesRenewals = "renewals";

    /// <summary>The header with the caller's peer URLs, from which a new member without a membership learns where its peers are.</summary>
    public const string UrlsHeader = "X-PeerURLs";
}

/// <summary>The two streams to a member.</summary>
internal enum Lane
{
    /// <summary>The stream for small messages: heartbeats, votes, responses and read requests.</summary>
    Urgent,

    /// <summary>The stream for log entries and forwarded proposals.</summary>
    Bulk,
}

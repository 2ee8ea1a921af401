using Grpc.Core;

namespace Kapell.Etcd.Rpc;

/// <summary>
/// An error of the etcd API. Clients compare status code and text, so both match etcd's. Expected failures are returned as values;
/// <see cref="ToException"/> converts them at the gRPC boundary.
/// </summary>
/// <remarks>etcd: api/v3rpc/rpctypes/error.go</remarks>
public sealed class EtcdError(StatusCode code, string text)
{
    /// <summary>The request has an empty key.</summary>
    public static readonly EtcdError EmptyKey = new(StatusCode.InvalidArgument, "etcdserver: key is not provided");

    /// <summary>A put with ignore_value or ignore_lease names a key that does not exist.</summary>
    public static readonly EtcdError KeyNotFound = new(StatusCode.InvalidArgument, "etcdserver: key not found");

    /// <summary>A put has both a value and ignore_value.</summary>
    public static readonly EtcdError ValueProvided = new(StatusCode.InvalidArgument, "etcdserver: value is provided");

    /// <summary>A put has both a lease and ignore_lease.</summary>
    public static readonly EtcdError LeaseProvided = new(StatusCode.InvalidArgument, "etcdserver: lease is provided");

    /// <summary>A transaction has more operations than --max-txn-ops allows.</summary>
    public static readonly EtcdError TooManyOps = new(StatusCode.InvalidArgument, "etcdserver: too many operations in txn request");

    /// <summary>A transaction modifies the same key more than once.</summary>
    public static readonly EtcdError DuplicateKey = new(StatusCode.InvalidArgument, "etcdserver: duplicate key given in txn request");

    /// <summary>A range request has an unknown sort order or sort target.</summary>
    public static readonly EtcdError InvalidSortOption = new(StatusCode.InvalidArgument, "etcdserver: invalid sort option");

    /// <summary>The requested revision has been compacted.</summary>
    public static readonly EtcdError Compacted = new(StatusCode.OutOfRange, "etcdserver: mvcc: required revision has been compacted");

    /// <summary>The requested revision is higher than the store's current revision.</summary>
    public static readonly EtcdError FutureRevision =
        new(StatusCode.OutOfRange, "etcdserver: mvcc: required revision is a future revision");

    /// <summary>The write was refused because the storage quota is exceeded or the disk is full.</summary>
    public static readonly EtcdError NoSpace = new(StatusCode.ResourceExhausted, "etcdserver: mvcc: database space exceeded");

    /// <summary>The lease does not exist or has expired.</summary>
    public static readonly EtcdError LeaseNotFound = new(StatusCode.NotFound, "etcdserver: requested lease not found");

    /// <summary>A lease with the requested ID already exists.</summary>
    public static readonly EtcdError LeaseExists = new(StatusCode.FailedPrecondition, "etcdserver: lease already exists");

    /// <summary>The requested lease TTL exceeds the maximum.</summary>
    public static readonly EtcdError LeaseTtlTooLarge = new(StatusCode.OutOfRange, "etcdserver: too large lease TTL");

    /// <summary>The watch stream was cancelled.</summary>
    public static readonly EtcdError WatchCanceled = new(StatusCode.Cancelled, "etcdserver: watch canceled");
    internal static readonly EtcdError ClusterIdMismatch = new(StatusCode.FailedPrecondition, "etcdserver: cluster ID mismatch");

    /// <summary>No member has the given ID.</summary>
    public static readonly EtcdError MemberNotFound = new(StatusCode.NotFound, "etcdserver: member not found");

    /// <summary>A member with the given ID already exists.</summary>
    public static readonly EtcdError MemberExists = new(StatusCode.FailedPrecondition, "etcdserver: member ID already exist");

    /// <summary>One of the peer URLs already belongs to another member.</summary>
    public static readonly EtcdError PeerUrlExists = new(StatusCode.FailedPrecondition, "etcdserver: Peer URLs already exists");

    /// <summary>The membership change would leave too few started members for a quorum.</summary>
    public static readonly EtcdError MemberNotEnoughStarted =
        new(StatusCode.FailedPrecondition, "etcdserver: re-configuration failed due to not enough started members");

    /// <summary>The member's peer URLs are missing or invalid.</summary>
    public static readonly EtcdError MemberBadUrls = new(StatusCode.InvalidArgument, "etcdserver: given member URLs are invalid");

    /// <summary>The member to promote is not a learner.</summary>
    public static readonly EtcdError MemberNotLearner =
        new(StatusCode.FailedPrecondition, "etcdserver: can only promote a learner member");

    /// <summary>The learner to promote has not caught up with the leader.</summary>
    public static readonly EtcdError LearnerNotReady = new(
        StatusCode.FailedPrecondition, "etcdserver: can only promote a learner member which is in sync with leader");

    /// <summary>The cluster already has as many learners as --max-learners allows.</summary>
    public static readonly EtcdError TooManyLearners =
        new(StatusCode.FailedPrecondition, "etcdserver: too many learner members in cluster");
    private static readonly EtcdError NotSupportedForLearnerTo35 = new(StatusCode.Unavailable, "etcdserver: rpc not supported for learner");
    private static readonly EtcdError NotSupportedForLearnerFrom36 = new(StatusCode.FailedPrecondition, NotSupportedForLearnerTo35.Text);

    /// <summary>Too few voters are reliably connected for a safe membership change.</summary>
    public static readonly EtcdError Unhealthy = new(StatusCode.Unavailable, "etcdserver: unhealthy cluster");

    /// <summary>The request timed out, possibly because the leader failed. A write may still be applied.</summary>
    public static readonly EtcdError TimeoutDueToLeaderFail =
        new(StatusCode.Unavailable, "etcdserver: request timed out, possibly due to previous leader failure");

    /// <summary>The leadership transfer did not finish in time.</summary>
    public static readonly EtcdError TimeoutLeaderTransfer =
        new(StatusCode.Unavailable, "etcdserver: request timed out, leader transfer took too long");

    /// <summary>The request is larger than --max-request-bytes.</summary>
    public static readonly EtcdError RequestTooLarge = new(StatusCode.InvalidArgument, "etcdserver: request is too large");

    /// <summary>The member is overloaded and refused the request.</summary>
    public static readonly EtcdError TooManyRequests = new(StatusCode.ResourceExhausted, "etcdserver: too many requests");

    /// <summary>Authentication cannot be enabled without a user named root.</summary>
    public static readonly EtcdError RootUserNotExist = new(StatusCode.FailedPrecondition, "etcdserver: root user does not exist");

    /// <summary>Authentication cannot be enabled until the root user has the root role.</summary>
    public static readonly EtcdError RootRoleNotExist =
        new(StatusCode.FailedPrecondition, "etcdserver: root user does not have root role");

    /// <summary>A user with this name already exists.</summary>
    public static readonly EtcdError UserExists = new(StatusCode.FailedPrecondition, "etcdserver: user name already exists");

    /// <summary>The user name is empty, or the call has no user while authentication is enabled.</summary>
    public static readonly EtcdError UserEmpty = new(StatusCode.InvalidArgument, "etcdserver: user name is empty");

    /// <summary>A role with this name already exists.</summary>
    public static readonly EtcdError RoleExists = new(StatusCode.FailedPrecondition, "etcdserver: role name already exists");

    /// <summary>The role name is empty.</summary>
    public static readonly EtcdError RoleEmpty = new(StatusCode.InvalidArgument, "etcdserver: role name is empty");

    /// <summary>The user name or the password is wrong.</summary>
    public static readonly EtcdError AuthFailed =
        new(StatusCode.InvalidArgument, "etcdserver: authentication failed, invalid user ID or password");

    /// <summary>A password was given for a user that was created without one.</summary>
    /// <remarks>etcd does not map this error to a gRPC one, so clients see its internal "auth:" text.</remarks>
    public static readonly EtcdError NoPasswordUser =
        new(StatusCode.Unknown, "auth: authentication failed, password was given for no password user");

    /// <summary>The member cannot sign a JWT, because it has only the public key.</summary>
    public static readonly EtcdError VerifyOnly = new(StatusCode.Unknown, "auth: token signing attempted with verify-only key");

    /// <summary>A request to grant a permission contains no permission.</summary>
    public static readonly EtcdError PermissionNotGiven = new(StatusCode.InvalidArgument, "etcdserver: permission not given");

    /// <summary>The user lacks the permission for this request.</summary>
    public static readonly EtcdError PermissionDenied = new(StatusCode.PermissionDenied, "etcdserver: permission denied");

    /// <summary>The role to revoke is not granted to the user.</summary>
    public static readonly EtcdError RoleNotGranted = new(StatusCode.FailedPrecondition, "etcdserver: role is not granted to the user");

    /// <summary>The permission to revoke is not granted to the role.</summary>
    public static readonly EtcdError PermissionNotGranted =
        new(StatusCode.FailedPrecondition, "etcdserver: permission is not granted to the role");

    /// <summary>The auth token is invalid or has expired.</summary>
    public static readonly EtcdError InvalidAuthToken = new(StatusCode.Unauthenticated, "etcdserver: invalid auth token");

    /// <summary>The change to users or roles is not allowed, such as deleting root while authentication is enabled.</summary>
    public static readonly EtcdError InvalidAuthManagement = new(StatusCode.InvalidArgument, "etcdserver: invalid auth management");

    /// <summary>Users or roles have changed since the token was issued or the request was authorized.</summary>
    public static readonly EtcdError AuthOldRevision = new(StatusCode.InvalidArgument, "etcdserver: revision of auth store is old");

    /// <summary>The request needs authentication to be enabled.</summary>
    public static readonly EtcdError AuthNotEnabled =
        new(StatusCode.FailedPrecondition, "etcdserver: authentication is not enabled");

    /// <summary>No user has this name.</summary>
    public static readonly EtcdError UserNotFound = new(StatusCode.FailedPrecondition, "etcdserver: user name not found");

    /// <summary>No role has this name.</summary>
    public static readonly EtcdError RoleNotFound = new(StatusCode.FailedPrecondition, "etcdserver: role name not found");

    /// <summary>The member knows no leader.</summary>
    public static readonly EtcdError NoLeader = new(StatusCode.Unavailable, "etcdserver: no leader");

    /// <summary>The request must go to the leader, and this member is not the leader.</summary>
    public static readonly EtcdError NotLeader = new(StatusCode.FailedPrecondition, "etcdserver: not leader");

    /// <summary>The leader changed while the request was pending.</summary>
    public static readonly EtcdError LeaderChanged = new(StatusCode.Unavailable, "etcdserver: leader changed");

    /// <summary>The member is shutting down.</summary>
    public static readonly EtcdError Stopped = new(StatusCode.Unavailable, "etcdserver: server stopped");

    /// <summary>The request timed out. A write may still be applied.</summary>
    public static readonly EtcdError Timeout = new(StatusCode.Unavailable, "etcdserver: request timed out");

    /// <summary>The request was refused because a CORRUPT alarm is active.</summary>
    public static readonly EtcdError Corrupt = new(StatusCode.DataLoss, "etcdserver: corrupt cluster");

    /// <summary>A RangeStream request asks for an unsupported sort order.</summary>
    public static readonly EtcdError RangeStreamSorts = new(StatusCode.Unimplemented, "RangeStream does not support custom sort orders");

    /// <summary>A RangeStream request has revision filters, which are not supported.</summary>
    public static readonly EtcdError RangeStreamFilters = new(StatusCode.Unimplemented, "RangeStream does not support revision filters");

    /// <summary>The downgrade target is not a well-formed version.</summary>
    public static readonly EtcdError BadDowngradeVersion = new(StatusCode.InvalidArgument,
        "etcdserver: wrong downgrade target version format");

    /// <summary>The cluster cannot be downgraded to the target version; Kapell refuses every target.</summary>
    public static readonly EtcdError BadDowngradeTarget = new(StatusCode.InvalidArgument, "etcdserver: invalid downgrade target version");

    /// <summary>The request cancels a downgrade, but no downgrade is in progress.</summary>
    public static readonly EtcdError NoDowngrade = new(StatusCode.FailedPrecondition, "etcdserver: no inflight downgrade job");

    /// <summary>The target of a leadership transfer is not a voting member.</summary>
    public static readonly EtcdError BadLeaderTransferee = new(StatusCode.FailedPrecondition, "etcdserver: bad leader transferee");

    /// <summary>The entry in a status response's error list when the member has no leader.</summary>
    public static readonly string NoLeaderText = "etcdserver: no leader";

    /// <summary>The response exceeds the size limit. Specific to Kapell: etcd sends whatever fits into memory.</summary>
    public static EtcdError ReplyTooLarge(int bytesMax, string outcome = "") => new(
        StatusCode.ResourceExhausted, $"etcdserver: response is too large: over {bytesMax} bytes{outcome}");

    /// <summary>
    /// The error for a call that a learner does not serve. etcd changed its status code in 3.6, and a client retries on another member only
    /// for the code that its own version knows.
    /// </summary>
    /// <param name="clientVersion">The client-api-version header, such as "3.6.1"; older clients send none.</param>
    public static EtcdError NotSupportedForLearner(string? clientVersion) =>
        clientVersion?.Split('.', 3) is [string major, string minor, ..] && int.TryParse(major, out int a) && int.TryParse(minor, out int b)
            && (a, b).CompareTo((3, 6)) >= 0
            ? NotSupportedForLearnerFrom36
            : NotSupportedForLearnerTo35;

    /// <summary>Removing the member would leave fewer voters than --min-voters. Specific to Kapell.</summary>
    public static EtcdError TooFewVoters(ulong leaving, int left, int min) => new(
        StatusCode.FailedPrecondition,
        $"etcdserver: re-configuration failed: without member {leaving:x} there are {left} voting members, fewer than --min-voters={min}; "
            + $"add and promote another one first");

    /// <summary>The error's gRPC status code.</summary>
    public StatusCode Code { get; } = code;

    /// <summary>The error's message, which clients compare with etcd's.</summary>
    public string Text { get; } = text;

    /// <summary>Maps an error text from another member back to its error. An unknown text gets the status code Unavailable.</summary>
    public static EtcdError FromText(string text)
    {
        EtcdError[] known =
            [NotLeader, NoLeader, Timeout, Stopped, TooManyRequests, MemberNotFound, MemberNotLearner, LearnerNotReady, TooManyLearners,
                LeaderChanged];
        return known.FirstOrDefault(e => e.Text == text) ?? new EtcdError(StatusCode.Unavailable, text.Length > 0 ? text : Timeout.Text);
    }

    /// <summary>Creates the exception that ends a gRPC call with this error.</summary>
    public RpcException ToException() => new(new Status(Code, Text));

    /// <summary>Throws the error as an <c>RpcException</c>, unless it is null.</summary>
    public static void ThrowIfAny(EtcdError? error)
    {
        if (error is not null)
        {
            throw error.ToException();
        }
    }

    /// <inheritdoc/>
    public override string ToString() => Text;
}

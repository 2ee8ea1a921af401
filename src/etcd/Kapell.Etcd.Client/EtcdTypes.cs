using System.Text;
using Kapell.Base;

namespace Kapell.Etcd.Client;

/// <summary>A key with its value and revisions. The memory belongs to the response and is never written again.</summary>
/// <param name="Key">The key's bytes.</param>
/// <param name="Value">The value's bytes; empty in a deletion and with <see cref="EtcdRange.KeysOnly"/>.</param>
/// <param name="CreateRevision">The store's revision at which the key was created.</param>
/// <param name="ModRevision">The store's revision at which the key was last written.</param>
/// <param name="Version">How often the key was written since its creation, from 1.</param>
/// <param name="Lease">The id of the lease whose end deletes the key; 0 for none.</param>
public readonly record struct EtcdEntry(
    ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Value, long CreateRevision, long ModRevision, long Version, long Lease)
{
    /// <summary>The key, decoded as UTF-8.</summary>
    public string KeyText() => Encoding.UTF8.GetString(Key.Span);

    /// <summary>The value, decoded as UTF-8.</summary>
    public string ValueText() => Encoding.UTF8.GetString(Value.Span);
}

/// <summary>A read of one key, or with <see cref="End"/> of all keys from the key up to it (exclusive).</summary>
public sealed record EtcdRange(ReadOnlyMemory<byte> Key)
{
    /// <summary>The end of the range, exclusive. Empty: only <see cref="Key"/> is read.</summary>
    public ReadOnlyMemory<byte> End { get; init; }

    /// <summary>The most keys to return; 0 returns all.</summary>
    public long Limit { get; init; }

    /// <summary>With a <see cref="Limit"/>: the size at which a Kapell member ends the page early. etcd ignores it.</summary>
    internal int? PageBytes { get; init; }

    /// <summary>The revision of the store to read at; 0 is the newest.</summary>
    public long Revision { get; init; }

    /// <summary>True lets the member answer from its own copy, without a quorum: faster, but possibly stale.</summary>
    public bool Serializable { get; init; }

    /// <summary>True leaves the values out of the answer.</summary>
    public bool KeysOnly { get; init; }

    /// <summary>True returns only the number of keys, in <see cref="EtcdRangeResult.Count"/>.</summary>
    public bool CountOnly { get; init; }

    /// <summary>All keys that start with <paramref name="prefix"/>.</summary>
    public static EtcdRange Prefix(ReadOnlyMemory<byte> prefix) => new(prefix) { End = EndOfPrefix(prefix.Span) };

    /// <summary>Returns the range end for a prefix: the first key after all keys with it.</summary>
    /// <remarks>etcd: client/v3/op.go GetPrefixRangeEnd</remarks>
    public static byte[] EndOfPrefix(ReadOnlySpan<byte> prefix)
    {
        for (int i = prefix.Length - 1; i >= 0; i--)
        {
            if (prefix[i] < 0xff)
            {
                byte[] end = prefix[..(i + 1)].ToArray();
                end[i]++;
                return end;
            }
        }

        return [0];
    }
}

/// <summary>The result of a range read.</summary>
/// <param name="Entries">The keys that were found, in the order of their bytes.</param>
/// <param name="More">True if the limit cut the answer short.</param>
/// <param name="Count">The total number of keys in the range, regardless of the limit.</param>
/// <param name="Revision">The store's revision when it answered.</param>
public sealed record EtcdRangeResult(IReadOnlyList<EtcdEntry> Entries, bool More, long Count, long Revision);

/// <summary>The field that a comparison looks at.</summary>
public enum EtcdCompareTarget
{
    /// <summary>How often the key was written since its creation.</summary>
    Version,

    /// <summary>The revision at which the key was created.</summary>
    CreateRevision,

    /// <summary>The revision at which the key was last written.</summary>
    ModRevision,

    /// <summary>The key's value. Any comparison with the value of a missing key is false.</summary>
    Value,

    /// <summary>The id of the key's lease.</summary>
    Lease,
}

/// <summary>
/// A condition of a transaction on one property of a key. A missing key has 0 in all numbers. <see cref="EtcdKey"/> builds conditions.
/// </summary>
public readonly record struct EtcdCompare(EtcdCompareTarget Target, ReadOnlyMemory<byte> Key, long Expected)
{
    /// <summary>How the key's property (left) is compared with the expected one (right). The default is equality.</summary>
    public EtcdCompareOperator Operator { get; init; }

    /// <summary>The bytes that <see cref="EtcdCompareTarget.Value"/> compares with, instead of <see cref="Expected"/>.</summary>
    public ReadOnlyMemory<byte> ExpectedValue { get; init; }
}

/// <summary>The relation that an <see cref="EtcdCompare"/> tests.</summary>
public enum EtcdCompareOperator
{
    /// <summary>The key's property equals the expected one.</summary>
    Equal,

    /// <summary>The key's property differs from the expected one.</summary>
    NotEqual,

    /// <summary>The key's property is less than the expected one. Values are compared byte by byte.</summary>
    Less,

    /// <summary>The key's property is greater than the expected one. Values are compared byte by byte.</summary>
    Greater,
}

/// <summary>One operation of a transaction.</summary>
public abstract record EtcdOp;

/// <summary>The operation that writes a key. With a lease other than 0, the key is deleted when that lease ends.</summary>
public sealed record EtcdPut(ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Value, long Lease = 0) : EtcdOp;

/// <summary>The operation that reads a key or a range. Its result is in <see cref="EtcdTxnResult.Reads"/>.</summary>
public sealed record EtcdGet(EtcdRange Range) : EtcdOp;

/// <summary>The operation that deletes a key or a range.</summary>
public sealed record EtcdDelete(ReadOnlyMemory<byte> Key) : EtcdOp
{
    /// <summary>The end of the range to delete, exclusive. Empty: only <see cref="Key"/> is deleted.</summary>
    public ReadOnlyMemory<byte> End { get; init; }
}

/// <summary>An atomic transaction: <see cref="Success"/> runs if all of <see cref="Compare"/> hold, else <see cref="Failure"/>.</summary>
public sealed record EtcdTxn(IReadOnlyList<EtcdCompare> Compare, IReadOnlyList<EtcdOp> Success, IReadOnlyList<EtcdOp> Failure);

/// <summary>The result of a transaction.</summary>
/// <param name="Succeeded">True if all conditions held and the "then" branch ran, false if the "else" branch ran.</param>
/// <param name="Revision">The store's revision after the transaction.</param>
/// <param name="Reads">The results of the reads done, in order.</param>
public sealed record EtcdTxnResult(bool Succeeded, long Revision, IReadOnlyList<EtcdRangeResult> Reads)
{
    /// <summary>How many keys the transaction deleted.</summary>
    public long Deleted { get; init; }
}

/// <summary>One watch event: a put or a deletion of a key.</summary>
public readonly record struct EtcdEvent(bool IsDelete, EtcdEntry Entry);

/// <summary>
/// The events of one watch response. An empty batch is a progress notification: all changes up to <paramref name="Revision"/> have been
/// delivered.
/// </summary>
public sealed record EtcdWatchBatch(IReadOnlyList<EtcdEvent> Events, long Revision)
{
    /// <summary>True if the batch has no events and only reports the revision that the watch has reached.</summary>
    public bool IsProgress => Events.Count == 0;
}

/// <summary>The category of an <see cref="EtcdException"/>.</summary>
public enum EtcdErrorKind
{
    /// <summary>No member is reachable, or the cluster has no leader. The outcome of a write is unknown.</summary>
    Unavailable,

    /// <summary>The call got no answer in time. Whether a write happened is unknown.</summary>
    Timeout,

    /// <summary>The requested revision has been compacted; see <see cref="EtcdException.CompactRevision"/>.</summary>
    Compacted,

    /// <summary>The revision asked for is newer than the store's.</summary>
    FutureRevision,

    /// <summary>The store is over its space quota and accepts only reads and deletions.</summary>
    NoSpace,

    /// <summary>The request exceeds the store's size limit.</summary>
    TooLarge,

    /// <summary>The store is overloaded and did not run the request.</summary>
    TooManyRequests,

    /// <summary>The lease has expired or was revoked.</summary>
    LeaseNotFound,

    /// <summary>The login failed, or the user lacks the permission.</summary>
    NotAllowed,

    /// <summary>Any other refusal; the message has the store's reason.</summary>
    Other,
}

/// <summary>Thrown when etcd refuses a call or cannot be reached. <see cref="Kind"/> classifies the failure.</summary>
public sealed class EtcdException(EtcdErrorKind kind, string message, Exception? inner = null) : Exception(message, inner), IExpectedFailure
{
    /// <summary>The category of the failure, for deciding whether to retry.</summary>
    public EtcdErrorKind Kind { get; } = kind;

    /// <summary>The oldest available revision, if a watch failed with <see cref="EtcdErrorKind.Compacted"/>; 0 if unknown.</summary>
    public long CompactRevision { get; init; }

    /// <summary>
    /// True if the member was unreachable, leaderless or too slow, so that another member or a later attempt may succeed.
    /// </summary>
    public bool IsOfMember => Kind is EtcdErrorKind.Unavailable or EtcdErrorKind.Timeout;

    /// <summary>True if Kapell's store cannot read a value of the response from its disk. Other keys can still be read.</summary>
    internal bool IsOfDamagedValue => InnerException is Grpc.Core.RpcException { StatusCode: Grpc.Core.StatusCode.DataLoss } refusal
        && refusal.Status.Detail != "etcdserver: corrupt cluster";

    /// <summary>True when the request cannot have reached a server, so that even a write may be sent again.</summary>
    public bool NothingSent { get; init; }
}

using System.Globalization;
using System.Text;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Server.Services;

namespace Kapell.Etcd.Server.Concurrency;

/// <summary>
/// The building blocks of locks and elections. Each candidate creates a key with its lease under a common prefix. The oldest key holds the
/// lock; the others wait until all older keys are deleted.
/// </summary>
/// <remarks>etcd: client/v3/concurrency</remarks>
internal sealed class Candidacy(KvService kv, LeaseService leases, WatchService watch)
{
    // etcd: client/v3/concurrency/session.go defaultSessionTTL
    private const long LeaseTtlSeconds = 60;

    internal CandidateKeys CandidateKeys { get; } = new();

    /// <summary>Returns the given lease ID, or grants a new lease if it is 0.</summary>
    public async Task<long> LeaseAsync(long lease, ServerCallContext context) =>
        lease != 0 ? lease : (await leases.LeaseGrant(new LeaseGrantRequest { TTL = LeaseTtlSeconds }, context)).ID;

    /// <summary>Returns a candidate's key: the prefix and the lease ID in hexadecimal.</summary>
    public static ByteString KeyOf(ByteString prefix, long lease) =>
        ByteString.CopyFrom([.. prefix.Span, .. Encoding.ASCII.GetBytes(Hex(lease))]);

    /// <summary>Returns the key prefix of a lock or election: its name and a slash.</summary>
    public static ByteString PrefixOf(ByteString name) => ByteString.CopyFrom([.. name.Span, (byte)'/']);

    public async Task<TxnResponse> TxnAsync(TxnRequest request, ServerCallContext context) =>
        TxnResponse.Parser.ParseFrom((await kv.Txn(request, context)).Span);

    public async Task<RangeResponse> RangeAsync(RangeRequest request, ServerCallContext context) =>
        RangeResponse.Parser.ParseFrom((await kv.Range(request, context)).Take());

    public async Task<DeleteRangeResponse> DeleteAsync(ByteString key, ServerCallContext context) =>
        DeleteRangeResponse.Parser.ParseFrom((await kv.DeleteRange(new DeleteRangeRequest { Key = key }, context)).Span);

    internal StoreWatch Watch(WatchCreateRequest request, ServerCallContext context) => new(watch, request, context);

    /// <summary>Builds the request for the oldest key under a prefix.</summary>
    public static RangeRequest First(ByteString prefix) => new()
    {
        Key = prefix,
        RangeEnd = End(prefix),
        Limit = 1,
        SortOrder = RangeRequest.Types.SortOrder.Ascend,
        SortTarget = RangeRequest.Types.SortTarget.Create,
    };

    public static Compare CreatedAt(ByteString key, long revision) => new()
    {
        Key = key,
        Target = Compare.Types.CompareTarget.Create,
        Result = Compare.Types.CompareResult.Equal,
        CreateRevision = revision,
    };

    /// <summary>Waits until all keys under the prefix that were created at or before the revision are deleted.</summary>
    public async Task WaitForThoseBeforeAsync(ByteString prefix, long revision, ServerCallContext context)
    {
        RangeRequest last = First(prefix);
        last.SortOrder = RangeRequest.Types.SortOrder.Descend;
        last.MaxCreateRevision = revision;
        while (true)
        {
            RangeResponse response = await RangeAsync(last, context);
            if (response.Kvs.Count == 0)
            {
                return;
            }

            WatchCreateRequest request = new() { Key = response.Kvs[0].Key, StartRevision = response.Header.Revision };
            await using StoreWatch deletion = Watch(request, context);
            bool gone = false;
            while (!gone)
            {
                gone = (await deletion.NextAsync(context.CancellationToken)).Events.Any(static e => e.Type == Event.Types.EventType.Delete);
            }
        }
    }

    /// <summary>Returns the range end for a prefix: the first key after all that begin with it.</summary>
    public static ByteString End(ByteString prefix)
    {
        byte[] end = prefix.ToByteArray();
        for (int i = end.Length - 1; i >= 0; i--)
        {
            if (end[i] < 0xFF)
            {
                end[i]++;
                return ByteString.CopyFrom(end, 0, i + 1);
            }
        }

        return ByteString.CopyFrom(0);
    }

    // Matches Go's %x, which prints a negative number with a minus sign.
    private static string Hex(long value) =>
        value < 0 ? "-" + ((UInt128)(-(Int128)value)).ToString("x", CultureInfo.InvariantCulture)
            : value.ToString("x", CultureInfo.InvariantCulture);
}

using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>The fields of a response header that identify the responding member.</summary>
public readonly record struct ReplyHeader(ulong ClusterId, ulong MemberId, ulong RaftTerm)
{
    /// <summary>Writes the header with this revision as field 1 of a response.</summary>
    public void Write(ReplyWriter writer, long revision)
    {
        int mark = writer.Begin(1);
        writer.Number(1, ClusterId);
        writer.Number(2, MemberId);
        writer.Number(3, revision);
        writer.Number(4, RaftTerm);
        writer.End(mark);
    }

    /// <summary>Creates the header with this revision as a protobuf message.</summary>
    public ResponseHeader ToMessage(long revision) =>
        new() { ClusterId = ClusterId, MemberId = MemberId, Revision = revision, RaftTerm = RaftTerm };

    /// <summary>Writes the header of a response inside a transaction, which has only the revision.</summary>
    /// <remarks>etcd: server/etcdserver/txn/txn.go</remarks>
    public static void WriteInner(ReplyWriter writer, long revision)
    {
        int mark = writer.Begin(1);
        writer.Number(3, revision);
        writer.End(mark);
    }
}

/// <summary>Encodes the bodies of KV responses directly, with the field numbers of etcdserverpb.</summary>
internal static class ReplyEncoder
{
    public static RangeQuery ToQuery(RangeRequest request) => new()
    {
        Key = request.Key.Span,
        End = request.RangeEnd.Span,
        Limit = request.Limit,
        Revision = request.Revision,
        SortOrder = (SortOrder)request.SortOrder,
        SortTarget = (SortTarget)request.SortTarget,
        CountOnly = request.CountOnly,
        MinModRevision = request.MinModRevision,
        MaxModRevision = request.MaxModRevision,
        MinCreateRevision = request.MinCreateRevision,
        MaxCreateRevision = request.MaxCreateRevision,
    };

    public static EtcdError? ToError(RevisionStatus status) => status switch
    {
        RevisionStatus.Compacted => EtcdError.Compacted,
        RevisionStatus.Future => EtcdError.FutureRevision,
        _ => null,
    };

    public static EtcdError ToError(ValueReadException fault, string outcome = "") =>
        new(fault is DamagedValueException ? StatusCode.DataLoss : StatusCode.ResourceExhausted, $"etcdserver: {outcome}{fault.Message}");

    public static void RangeBody(ReplyWriter writer, MvccStore store, RangeResult result, bool keysOnly)
    {
        RangeRecords(writer, store, result, keysOnly);
        RangeEnd(writer, result);
    }

    public static void RangeEnd(ReplyWriter writer, RangeResult result)
    {
        writer.Flag(3, result.More);
        writer.Number(4, result.Count);
    }

    /// <summary>Writes the records of a range. With keys_only, the values are skipped without being read.</summary>
    public static void RangeRecords(ReplyWriter writer, MvccStore store, RangeResult result, bool keysOnly) =>
        RangeRecords(writer, store, result, keysOnly, 0, result.Records.Count, later: null, offset: 0);

    /// <summary>Writes the records of a range from index <paramref name="first"/> up to, but excluding, <paramref name="end"/>.</summary>
    /// <param name="later">Takes the reads that would wait for the device; null makes them now.</param>
    /// <param name="offset">The position of the writer's first byte in the buffer that those reads will fill.</param>
    public static void RangeRecords(
        ReplyWriter writer, MvccStore store, RangeResult result, bool keysOnly, int first, int end, DeferredReads? later, int offset)
    {
        for (int i = first; i < end && !writer.IsTooLarge; i++)
        {
            RecordAddress address = result.Records[i];
            if (keysOnly)
            {
                KeyValueRecord record = store.Read(address);
                writer.Nested(2, record.BeforeValue, record.AfterValue);
            }
            else if (later is null)
            {
                store.CopyTo(address, writer.Room(2, store.LengthOf(address)));
            }
            else if (!store.TryCopyTo(address, writer.Room(2, store.LengthOf(address))))
            {
                store.Defer(address, later, offset + writer.Length - store.LengthOf(address));
            }
        }
    }
}

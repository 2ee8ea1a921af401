using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;

namespace Kapell.Etcd.Server.Comparison;

/// <summary>Computes a store's hash or change list for a key range, in at most a millisecond, or reads one record.</summary>
internal static class StoreAnswers
{
    public const int KeysMax = 1000;
    public const int ListMax = 64;
    private const long BytesMax = 512 * 1024;

    // A responder scans this many times the requester's limits, so a truncated answer always means a difference.
    private const int Generosity = 4;

    public static CompareAnswer Answer(MvccStore store, CompareRequest request)
    {
        CompareAnswer answer = new() { OwnRevision = store.Revision, OwnCompactRevision = store.CompactRevision };
        if (request.Revision > store.Revision || request.CompactRevision > request.Revision || request.CompactRevision < 0)
        {
            answer.Status = CompareAnswer.Types.Status.Future;
            return answer;
        }

        if (request.Read)
        {
            answer.Record = RecordOf(store, request);
            return answer;
        }

        if (request.CompactRevision < store.CompactRevision)
        {
            answer.Status = CompareAnswer.Types.Status.Compacted;
            return answer;
        }

        bool asked = request.KeysMax > 0;
        StretchQuery query = new()
        {
            Start = request.Start.Span,
            End = request.End.Span,
            Revision = request.Revision,
            CompactRevision = request.CompactRevision,
            KeysMax = request.List ? ListMax : asked ? (int)Math.Min(request.KeysMax, KeysMax) : KeysMax * Generosity,
            BytesMax = asked ? BytesMax : BytesMax * Generosity,
        };
        if (request.List)
        {
            answer.Changes.AddRange(Stretch.List(store, query).Select(static c => new ComparedChange
            {
                Key = UnsafeByteOperations.UnsafeWrap(c.Key), Revision = c.Revision, Deleted = c.IsTombstone, Crc = c.Crc,
            }));
            return answer;
        }

        StretchSum sum = Stretch.Sum(store, query, out byte[]? next);
        (answer.Keys, answer.Records, answer.Bytes, answer.Crc) = (sum.Keys, sum.Records, sum.Bytes, sum.Crc);
        (answer.Cut, answer.Next) = (next is not null, UnsafeByteOperations.UnsafeWrap(next ?? []));
        bool unseen = !asked && answer.Cut && sum.Keys < query.KeysMax && sum.Bytes < query.BytesMax;
        answer.Status = unseen ? CompareAnswer.Types.Status.Unseen : CompareAnswer.Types.Status.Ok;
        return answer;
    }

    private static ByteString RecordOf(MvccStore store, CompareRequest request)
    {
        try
        {
            return store.TryGet(request.Start.Span, request.Revision, out RecordAddress address)
                ? ByteString.CopyFrom(store.ReadBytes(address)) : ByteString.Empty;
        }
        catch (DamagedValueException)
        {
            return ByteString.Empty; // The file has reported the damage, so this member repairs it too.
        }
    }
}

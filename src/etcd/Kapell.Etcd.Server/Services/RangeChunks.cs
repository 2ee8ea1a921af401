using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Mvcc;
using Kapell.Mvcc.Auth;
using Kapell.Mvcc.Values;

namespace Kapell.Etcd.Server.Services;

/// <summary>
/// Reads a range in key order, in chunks of about the request size limit, locking the store for one chunk at a time. Merged, the chunks
/// equal the Range response; header, more and count are in the last one.
/// </summary>
/// <remarks>etcd: server/etcdserver/v3_server.go rangeStream</remarks>
internal sealed class RangeChunks(SharedStore shared, RangeRequest request, Caller caller, int targetBytes)
{
    private const long FirstKeys = 10;

    private readonly RangeResult _result = new();

    // A range with another sort target is sent as one chunk; as in Range, a target without an order also sorts.
    private readonly bool _whole = request.SortTarget != RangeRequest.Types.SortTarget.Key;
    private readonly long _keysMax = request.Limit <= 0 || request.CountOnly ? long.MaxValue : request.Limit;
    private ByteString _next = request.Key;
    private long _revision = request.Revision;
    private long _header;
    private long _piece = FirstKeys;
    private long _sent;
    private bool _done;

    /// <summary>Returns the next chunk; null after the last one.</summary>
    /// <exception cref="Grpc.Core.RpcException">The read was refused, or its revision was compacted.</exception>
    public Reply? Next()
    {
        if (_done)
        {
            return null;
        }

        shared.EnterReading();
        try
        {
            EtcdError.ThrowIfAny(_header == 0 ? shared.Replica.Applier.Gate.Judge(request, caller) : null);
            long keys = _whole ? _keysMax : Math.Min(_piece, _keysMax - _sent);
            EtcdError.ThrowIfAny(ReplyEncoder.ToError(shared.Store.Range(Query(keys, request.CountOnly), _result)));
            if (_header == 0)
            {
                // Fix the revision, so that later chunks do not see later writes.
                _header = _result.StoreRevision;
                _revision = _revision <= 0 ? _header : _revision;
            }

            if (_whole && !request.KeysOnly)
            {
                shared.Store.RequireRoomFor(_result.Records);
            }
            else if (!request.KeysOnly && shared.Store.Values is not null)
            {
                _result.LimitTo(2L * targetBytes);
            }

            return Write(keys);
        }
        catch (ValueReadException e)
        {
            throw ReplyEncoder.ToError(e).ToException();
        }
        finally
        {
            shared.ExitReading();
        }
    }

    private Reply Write(long keys)
    {
        long count = request.CountOnly || _whole ? _result.Count : _sent += _result.Records.Count;
        _done = request.CountOnly || _whole || !_result.More || _sent == _keysMax;
        bool more = _result.More;
        ReplyWriter writer = new();
        int mark = writer.Begin(1);
        if (_done)
        {
            shared.Header.Write(writer, _header);
        }

        ReplyEncoder.RangeRecords(writer, shared.Store, _result, request.KeysOnly);
        if (!_done)
        {
            Advance(keys, writer.Length);
        }
        else
        {
            writer.Flag(3, more);
            writer.Number(4, count + (more && !request.CountOnly && !_whole ? Rest() : 0));
        }

        writer.End(mark);
        return writer.Finish();
    }

    private void Advance(long keys, int bytes)
    {
        _next = After(shared.Store.Read(_result.Records[^1]).Key);
        _piece = bytes < targetBytes / 2 ? keys * 2 : bytes > targetBytes * 2L ? Math.Max(1, keys / 2) : keys;
    }

    /// <summary>Counts the keys after the last one returned.</summary>
    private long Rest()
    {
        _next = After(shared.Store.Read(_result.Records[^1]).Key);
        EtcdError.ThrowIfAny(ReplyEncoder.ToError(shared.Store.Range(Query(0, countOnly: true), _result)));
        return _result.Count;
    }

    private RangeQuery Query(long keys, bool countOnly) => new()
    {
        Key = _next.Span,
        End = request.RangeEnd.Span,
        Revision = _revision,
        Limit = keys == long.MaxValue ? 0 : keys,
        CountOnly = countOnly,
        SortTarget = (SortTarget)request.SortTarget,
        StopsAtLimit = !countOnly && !_whole,
    };

    private static ByteString After(ReadOnlySpan<byte> key)
    {
        byte[] next = new byte[key.Length + 1];
        key.CopyTo(next);
        return UnsafeByteOperations.UnsafeWrap(next);
    }
}

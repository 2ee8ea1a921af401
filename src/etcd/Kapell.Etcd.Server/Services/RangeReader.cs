using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Replica.Times;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Mvcc;
using Kapell.Mvcc.Auth;
using Kapell.Mvcc.Values;
using Kapell.Transport.Http2;

namespace Kapell.Etcd.Server.Services;

/// <summary>
/// Serves Range requests. A short range is read and encoded under one read lock; a long one in chunks, at the revision of its start.
/// </summary>
internal sealed class RangeReader(SharedStore shared, MemberTimes times, ColdReader cold)
{
    // Limits for the work done under one read lock, which blocks writes.
    private const int KeysAtOnce = 2048;
    private const int BytesAtOnce = 16 << 20, BytesFromFilesAtOnce = 2 << 20;
    private const int RecordsPerLook = 16;
    private static readonly TimeSpan PieceTime = TimeSpan.FromMilliseconds(0.5);

    // Upper bounds of encoding overhead in bytes: per response, per key-value pair, and per pair in a keys-only response.
    private const int EstimateMin = 64;
    private const int PairOverhead = 8;
    private const int KeyOverhead = 64;

    // A long response is moved into its native block in steps of this size, so that the writer needs only a small pooled buffer.
    private const int MovedBytes = 32 << 10;

    private readonly SemaphoreSlim _longRange = new(1);

    /// <param name="bytesMax">Shortens the page to about this size; null for no such limit.</param>
    public async ValueTask<Reply> ReadAsync(RangeRequest request, Caller caller, int? bytesMax, CancellationToken cancellation)
    {
        using Gaps? gaps = shared.Store.Values is null || request.KeysOnly ? null : new Gaps(cold);
        try
        {
            Reply reply = Read(request, caller, bytesMax, gaps, mayPin: false)
                ?? await WaitAndReadAsync(request, caller, bytesMax, gaps, cancellation);
            if (gaps is { Reads.Count: > 0 })
            {
                await cold.FillAsync(reply, gaps.Reads, cancellation);
            }

            return reply;
        }
        catch (ValueReadException e)
        {
            throw ReplyEncoder.ToError(e).ToException();
        }
    }

    /// <summary>
    /// Runs long ranges one at a time while a compaction is pending, each followed by an equally long pause. They block compaction and
    /// could otherwise starve it.
    /// </summary>
    private async Task<Reply> WaitAndReadAsync(
        RangeRequest request, Caller caller, int? bytesMax, Gaps? gaps, CancellationToken cancellation)
    {
        await _longRange.WaitAsync(cancellation);
        long began = shared.Time.GetTimestamp();
        try
        {
            return Read(request, caller, bytesMax, gaps, mayPin: true)!;
        }
        finally
        {
            _ = ReleaseAsync(shared.Time.GetElapsedTime(began));
        }
    }

    private async Task ReleaseAsync(TimeSpan rest)
    {
        await Task.Delay(rest, shared.Time);
        _longRange.Release();
    }

    /// <summary>Reads and times a range. Returns null if it is long and must wait because a compaction is pending.</summary>
    private Reply? Read(RangeRequest request, in Caller caller, int? bytesMax, Gaps? gaps, bool mayPin)
    {
        long began = shared.Time.GetTimestamp();
        bool ended = true;
        Reply? reply = null;
        try
        {
            reply = ReadRange(request, caller, bytesMax, gaps, mayPin);

            // A deferred range is timed when it is retried.
            ended = reply is not null;
            return reply;
        }
        finally
        {
            if (ended)
            {
                times.Ranges.Observe(shared.Time.GetElapsedTime(began).TotalSeconds, reply is not null);
            }
        }
    }

    private Reply? ReadRange(RangeRequest request, in Caller caller, int? bytesMax, Gaps? gaps, bool mayPin)
    {
        RangeResult result = new();
        MvccStore store;
        shared.EnterReading();
        try
        {
            EtcdError.ThrowIfAny(shared.Replica.Applier.Gate.Judge(request, caller));
            store = shared.Store;
            EtcdError.ThrowIfAny(ReplyEncoder.ToError(store.Range(ReplyEncoder.ToQuery(request), result, KeysAtOnce)));
            if (result.IsWhole && bytesMax is { } limit)
            {
                result.LimitTo(limit);
            }

            if (result.IsWhole && WriteAtOnce(store, request, result, gaps?.Reads) is { } whole)
            {
                return whole;
            }

            if (store.IsCompacting && !mayPin)
            {
                return null;
            }

            store.Pin();
        }
        finally
        {
            shared.ExitReading();
        }

        try
        {
            return ReadOn(store, request, result, bytesMax, gaps);
        }
        finally
        {
            shared.PostOwned(store.Unpin);
        }
    }

    /// <summary>Encodes the whole response under the current read lock; null if it is too large for that.</summary>
    private Reply? WriteAtOnce(MvccStore store, RangeRequest request, RangeResult result, DeferredReads? later)
    {
        int bytesMax = later is null ? BytesAtOnce : BytesFromFilesAtOnce;
        int estimate = EstimateBytes(store, request, result);
        if (estimate > bytesMax)
        {
            return null;
        }

        ReplyWriter writer = new(estimate, bytesMax);
        shared.Header.Write(writer, result.StoreRevision);
        ReplyEncoder.RangeRecords(writer, store, result, request.KeysOnly, 0, result.Records.Count, later, offset: 0);
        ReplyEncoder.RangeEnd(writer, result);
        if (writer.IsTooLarge)
        {
            writer.Release();
            later?.Clear();
            return null;
        }

        return writer.Finish();
    }

    /// <summary>Reads and encodes the rest of a long range in chunks, so that writes can run in between.</summary>
    private Reply ReadOn(MvccStore store, RangeRequest request, RangeResult result, int? bytesMax, Gaps? gaps)
    {
        while (!result.IsWhole)
        {
            WhileUnchanged(() => store.GoOn(ReplyEncoder.ToQuery(request), result, KeysAtOnce));
        }

        if (bytesMax is { } limit)
        {
            WhileUnchanged(() => result.LimitTo(limit));
        }

        // Measure first, because growing a buffer means slow copies. Use native memory, because an array this large would need a full
        // garbage collection and stay in the pool.
        long size = EstimateMin;
        InPieces(result, i => size += request.KeysOnly
            ? store.Read(result.Records[i]).Key.Length + KeyOverhead
            : store.LengthOf(result.Records[i]) + PairOverhead);
        if (size > Array.MaxLength)
        {
            throw new RpcException(new Status(StatusCode.ResourceExhausted,
                $"grpc: trying to send message larger than max ({size} vs. {Array.MaxLength})"));
        }

        gaps?.Reserve(size);
        NativeBlock block = new(GrpcPayload.PrefixBytes + (int)size);
        ReplyWriter piece = new(MovedBytes);
        int length = 0;
        void Move() => length += piece.MoveTo(block.GetSpan()[(GrpcPayload.PrefixBytes + length)..]);
        try
        {
            shared.Header.Write(piece, result.StoreRevision);
            InPieces(result, i =>
            {
                ReplyEncoder.RangeRecords(piece, store, result, request.KeysOnly, i, i + 1, gaps?.Reads, length);
                if (piece.Length >= MovedBytes)
                {
                    Move();
                }
            });
            ReplyEncoder.RangeEnd(piece, result);
            Move();
            return new Reply(new MessageMemory(null, block), length);
        }
        catch
        {
            new MessageMemory(null, block).GiveBack();
            throw;
        }
        finally
        {
            piece.Release();
        }
    }

    private void InPieces(RangeResult result, Action<int> each)
    {
        for (int next = 0; next < result.Records.Count;)
        {
            WhileUnchanged(() =>
            {
                long began = shared.Time.GetTimestamp();
                do
                {
                    each(next++);
                }
                while (next < result.Records.Count && (next % RecordsPerLook != 0 || shared.Time.GetElapsedTime(began) < PieceTime));
            });
        }
    }

    private void WhileUnchanged(Action work) => shared.WhileUnchanged(() =>
    {
        EtcdError.ThrowIfAny(shared.IsStopping ? EtcdError.Stopped : null);
        work();
    });

    private static int EstimateBytes(MvccStore store, RangeRequest request, RangeResult result)
    {
        if (result.Records.Count == 0)
        {
            return EstimateMin;
        }

        long first = request.KeysOnly ? EstimateMin : store.LengthOf(result.Records[0]) + PairOverhead;
        return (int)Math.Min(EstimateMin + (first * result.Records.Count), int.MaxValue);
    }

    /// <summary>The values that a response still lacks, and the memory that is reserved for them.</summary>
    private sealed class Gaps(ColdReader cold) : IDisposable
    {
        private long _reservedBytes;

        public DeferredReads Reads { get; } = new();

        public void Reserve(long bytes)
        {
            cold.Reserve(bytes);
            _reservedBytes = bytes;
        }

        public void Dispose()
        {
            Reads.Dispose();
            cold.Unreserve(_reservedBytes);
        }
    }
}

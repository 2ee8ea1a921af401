using System.Buffers;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Etcd.Server.Comparison;
using Kapell.Mvcc;
using Kapell.Mvcc.Auth;
using Kapell.Mvcc.Values;
using Kapell.Storage.Memory;

namespace Kapell.Etcd.Server.Services;

/// <summary>Runs the reads of requests that wait for value files, on threads of their own and without the store's lock.</summary>
internal sealed class ColdReader(SharedStore shared, MemoryBudget memory, ValueRepair repair)
{
    private const int ThreadsMax = 16;

    private readonly SemaphoreSlim _threads = new(ThreadsMax);
    private long _reservedBytes;

    /// <summary>Reserves memory for a long response until <see cref="Unreserve"/>. By then it is filled, and so measured.</summary>
    /// <exception cref="RpcException">The process has no room for the response.</exception>
    public void Reserve(long bytes)
    {
        long needed = Interlocked.Add(ref _reservedBytes, bytes) - (memory.Headroom / 4);
        if (needed > memory.MeasureRoom(enough: needed, shared.Time))
        {
            Unreserve(bytes);
            throw new RpcException(new Status(StatusCode.ResourceExhausted, $"etcdserver: a response of {bytes >> 20} MiB does not fit "
                + $"into the free part of the server's {memory.Bytes >> 20} MiB of memory; read the range in pages, with a limit"));
        }
    }

    public void Unreserve(long bytes) => Interlocked.Add(ref _reservedBytes, -bytes);

    /// <summary>Completes a reply, and releases it if that fails.</summary>
    public async Task FillAsync(Reply reply, DeferredReads reads, CancellationToken cancellation)
    {
        try
        {
            await RunRepairingAsync(() => reads.ReadInto(reply.Writable, cancellation), cancellation);
        }
        catch
        {
            reply.Release();
            throw;
        }
    }

    /// <summary>
    /// Reads the values on which the effect of a write depends. Applying it then finds them in the page cache; and a damaged one refuses
    /// the write, instead of stopping the member at each replay.
    /// </summary>
    /// <exception cref="RpcException">A value is damaged, or they are too many for one request.</exception>
    public async Task PrepareAsync(RequestOp write, Caller caller, CancellationToken cancellation)
    {
        using DeferredReads reads = new();
        shared.WhileUnchanged(() =>
        {
            // Applying the write judges its caller, with the permissions of that moment.
            if (shared.Replica.Applier.Gate.Judge((IMessage?)write.RequestPut ?? write.RequestTxn, caller) is null)
            {
                Plan(shared.Store, write, reads);
            }
        });
        if (reads.Count == 0)
        {
            return;
        }

        try
        {
            await RunRepairingAsync(() => reads.Verify(cancellation).ForEach(static damage => throw damage), cancellation);
        }
        catch (DamagedValueException e)
        {
            throw ReplyEncoder.ToError(e).ToException();
        }
    }

    public static bool DependsOnValues(TxnRequest txn) => txn.Compare.Any(IsOfValue) || txn.Success.Concat(txn.Failure)
        .Any(static op => op.RequestPut is { IgnoreValue: true } || (op.RequestTxn is { } inner && DependsOnValues(inner)));

    private static bool IsOfValue(Compare compare) => compare.Target == Compare.Types.CompareTarget.Value;

    private static IEnumerable<(ByteString Key, ByteString End)> RangesOf(RequestOp op) => op switch
    {
        { RequestPut: { IgnoreValue: true } put } => [(put.Key, ByteString.Empty)],
        { RequestTxn: { } txn } => txn.Compare.Where(IsOfValue).Select(static compare => (compare.Key, compare.RangeEnd))
            .Concat(txn.Success.Concat(txn.Failure).SelectMany(RangesOf)),
        _ => [],
    };

    private static void Plan(MvccStore store, RequestOp write, DeferredReads reads)
    {
        long bytesMax = store.Values?.Folder.RequestBytesMax ?? long.MaxValue;
        long bytes = 0;
        RangeResult found = new();
        foreach ((ByteString key, ByteString end) in RangesOf(write))
        {
            store.Range(new RangeQuery { Key = key.Span, End = end.Span }, found);
            bytes += found.Records.Sum(address => (long)store.LengthOf(address));
            if (bytes > bytesMax)
            {
                throw ReplyEncoder.ToError(ValueReadException.TooMany(bytesMax)).ToException();
            }

            foreach (RecordAddress address in found.Records.Where(address => !end.IsEmpty || !IsCached(store, address)))
            {
                store.Defer(address, reads, at: 0);
            }
        }
    }

    private static bool IsCached(MvccStore store, RecordAddress address)
    {
        int length = store.LengthOf(address);
        using IMemoryOwner<byte> buffer = MemoryPool<byte>.Shared.Rent(length);
        return store.TryCopyTo(address, buffer.Memory.Span[..length]);
    }

    /// <summary>Runs a read, and repeats it after a repair. It fails when the same value is damaged twice.</summary>
    private async Task RunRepairingAsync(Action read, CancellationToken cancellation)
    {
        HashSet<(string File, long Offset)> tried = [];
        while (true)
        {
            try
            {
                await RunAsync(read, cancellation);
                return;
            }
            catch (DamagedValueException e) when (tried.Add((e.File, e.Offset)))
            {
                await repair.TryRepairAsync(cancellation);
            }
        }
    }

    private async Task RunAsync(Action read, CancellationToken cancellation)
    {
        await _threads.WaitAsync(cancellation);
        try
        {
            await Task.Factory.StartNew(read, cancellation, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        }
        finally
        {
            _threads.Release();
        }
    }
}

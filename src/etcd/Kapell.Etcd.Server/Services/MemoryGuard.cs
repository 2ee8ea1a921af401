using Grpc.Core;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Server.Logging;
using Kapell.Storage.Memory;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Server.Services;

/// <summary>
/// Tells how much a member's store may still grow in its process's memory. Only proposals are judged by it: a member applies every
/// committed entry, so members with different limits or versions keep the same state. Thread-safe.
/// </summary>
internal sealed class MemoryGuard(MemoryBudget budget, TimeProvider time, ILogger logger)
{
    // The memory is measured again after writes of this many bytes, each counted with its overhead, or after this time.
    private const int MeasureAfterBytes = 1 << 20, WriteOverheadBytes = 256;
    private static readonly TimeSpan MeasureAfter = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan LogEvery = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new(); // guards the fields below
    private long _room;
    private long _written = MeasureAfterBytes;
    private long _measuredAt;
    private long? _loggedAt;

    /// <summary>The bytes beyond the room for the small writes that keep a full store usable.</summary>
    public long Margin => budget.Headroom / 8;

    /// <summary>Returns the room before a write, which may be negative; null if the store is too small to be limited.</summary>
    public long? RoomBefore(int writeBytes, long storeBytes)
    {
        if (budget.IsNegligible(storeBytes))
        {
            return null;
        }

        lock (_lock)
        {
            _written += writeBytes + WriteOverheadBytes;
            if (_written >= MeasureAfterBytes || time.GetElapsedTime(_measuredAt) >= MeasureAfter)
            {
                _room = budget.MeasureRoom(enough: (budget.Headroom / 4) + writeBytes, time);
                (_written, _measuredAt) = (0, time.GetTimestamp());
            }

            return _room;
        }
    }

    /// <summary>Returns etcd's error for a full store. Go clients match its exact text, so the reason is a trailer and is logged.</summary>
    public RpcException Refuse()
    {
        string reason = $"the server's memory of {budget.Bytes >> 20} MiB is full; delete data, or give the server more memory";
        lock (_lock)
        {
            if (_loggedAt is not { } logged || time.GetElapsedTime(logged) >= LogEvery)
            {
                _loggedAt = time.GetTimestamp();
                ServerLog.NoMemory(logger, reason);
            }
        }

        return new RpcException(EtcdError.NoSpace.ToException().Status, new Metadata { { "kapell-reason", reason } });
    }
}

using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;

namespace Kapell.Etcd.Server.Services;

/// <summary>Applies a <see cref="QuotaPolicy"/> to a member's writes. The writers themselves propose the compactions.</summary>
internal sealed class QuotaGate(ReplicaClient replica, SharedStore shared, EtcdLimits limits)
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(20);

    /// <summary>The longest wait for a compaction, which frees nothing while a snapshot is being read.</summary>
    private static readonly TimeSpan WaitMax = TimeSpan.FromSeconds(15);

    private readonly Lock _lock = new(); // guards _policy; taken inside the store's read lock
    private readonly QuotaPolicy _policy = new(limits.QuotaBytes, [.. limits.ReservedPrefixes.Select(ByteString.CopyFromUtf8)]);
    private Task _lastLargeWrite = Task.CompletedTask;

    /// <summary>Returns once a write may be proposed. The caller passes the result to <see cref="Leave"/>.</summary>
    /// <exception cref="Grpc.Core.RpcException">The store has no room for the write.</exception>
    public async ValueTask<WriteCost> EnterAsync(IMessage request, int bytes, MemoryGuard? memory, CancellationToken cancellation)
    {
        if (shared.Replica.Applier.Alarms.Count > 0)
        {
            await DisarmAsync(cancellation);
        }

        FollowMemory(memory, bytes);
        lock (_lock)
        {
            if (_policy.TryAdmitUnmeasured(shared.Store.LiveBytes, bytes, out WriteCost cost))
            {
                return cost;
            }
        }

        long began = shared.Time.GetTimestamp();
        if (bytes <= QuotaPolicy.LargeBytes)
        {
            return await AwaitRoomAsync(request, bytes, memory, began, cancellation);
        }

        // Large writes get their room in the order of arrival, so that one busy client cannot starve the others.
        TaskCompletionSource turn = new(TaskCreationOptions.RunContinuationsAsynchronously);
        try
        {
            await Interlocked.Exchange(ref _lastLargeWrite, turn.Task).WaitAsync(cancellation);
            return await AwaitRoomAsync(request, bytes, memory, began, cancellation);
        }
        finally
        {
            turn.SetResult();
        }
    }

    public void Leave(WriteCost cost)
    {
        lock (_lock)
        {
            _policy.End(cost);
        }
    }

    private async Task<WriteCost> AwaitRoomAsync(
        IMessage request, int bytes, MemoryGuard? memory, long began, CancellationToken cancellation)
    {
        while (true)
        {
            if (Decide(() => _policy.TakeCompaction(shared.Store, shared.NowMilliseconds)) is { } revision)
            {
                // After a failure the history is still there, so the policy asks again.
                await replica.ProposeAsync(CommandKind.Compact, new CompactionRequest { Revision = revision }, cancellation);
            }

            WriteCost cost = default;
            switch (Decide(() => _policy.Judge(shared.Store, request, bytes, out cost)))
            {
                case QuotaVerdict.Admit:
                    return cost;
                case QuotaVerdict.Refuse:
                    throw EtcdError.NoSpace.ToException();
                case QuotaVerdict.RefuseForMemory:
                    throw memory!.Refuse();
                case QuotaVerdict.Wait when shared.Time.GetElapsedTime(began) > WaitMax:
                    throw EtcdError.TooManyRequests.ToException();
            }

            await Task.Delay(LookEvery, shared.Time, cancellation);
            FollowMemory(memory, 0);
        }
    }

    private void FollowMemory(MemoryGuard? memory, int writeBytes)
    {
        if (memory is null)
        {
            return;
        }

        long? room = memory.RoomBefore(writeBytes, shared.Store.LiveBytes);
        lock (_lock)
        {
            _policy.Memory = room is null ? null : (room.Value, memory.Margin);
        }
    }

    private T Decide<T>(Func<T> decide) => shared.Reading(() =>
    {
        lock (_lock)
        {
            return decide();
        }
    });

    /// <summary>Clears the NOSPACE alarms that an older program or another policy has raised, because they refuse every put.</summary>
    private async Task DisarmAsync(CancellationToken cancellation)
    {
        foreach ((ulong member, AlarmType alarm) in shared.Reading(() => shared.Replica.Applier.Alarms.ToArray()))
        {
            if (alarm == AlarmType.Nospace)
            {
                AlarmRequest request = new() { Action = AlarmRequest.Types.AlarmAction.Deactivate, MemberID = member, Alarm = alarm };
                EtcdError.ThrowIfAny((await replica.ProposeAsync(CommandKind.Alarm, request, cancellation)).Error);
            }
        }
    }
}

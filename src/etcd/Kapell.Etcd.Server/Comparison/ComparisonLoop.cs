using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Server.Logging;
using Microsoft.Extensions.Logging;
using Role = Kapell.Raft.Role;

namespace Kapell.Etcd.Server.Comparison;

/// <summary>
/// The periodic corruption check: the leader compares all keys with the other members, using at most 1% of a core, and raises the CORRUPT
/// alarm for members that differ. etcd instead hashes the whole store at once and reports neither key nor revision.
/// </summary>
/// <remarks>etcd: server/etcdserver/corrupt.go</remarks>
internal sealed class ComparisonLoop(ReplicaClient replica, SharedStore shared, PeerComparison members, ComparisonState state,
    TimeSpan interval, ILogger logger)
{
    // The pause after each key range, as a multiple of the time that hashing it took here. Followers spend about the same time.
    private const int Idleness = 100;
    private static readonly TimeSpan PauseMin = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan LookAgain = TimeSpan.FromSeconds(1);

    /// <summary>Null raises the alarm for every difference, as etcd does.</summary>
    public CorruptMemberStop? Stop { get; init; }

    public async Task RunAsync(CancellationToken cancellation)
    {
        if (interval <= TimeSpan.Zero)
        {
            return;
        }

        try
        {
            while (true)
            {
                long began = shared.Time.GetTimestamp();
                await RoundAsync(cancellation);
                TimeSpan rest = interval - shared.Time.GetElapsedTime(began);
                await Task.Delay(rest > LookAgain ? rest : LookAgain, shared.Time, cancellation);
            }
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            // The member is shutting down.
        }
    }

    private bool Leads => shared.Replica.Raft.Role == Role.Leader && members.Count > 1;

    private bool HasAlarm => shared.Reading(() => shared.Replica.Applier.HasAlarm(AlarmType.Corrupt));

    private async Task RoundAsync(CancellationToken cancellation)
    {
        if (!HasAlarm)
        {
            state.Forget();
        }

        MemberComparison comparison = new(members);
        ByteString? next = ByteString.Empty;
        bool whole = true;
        while (next is not null && Leads)
        {
            TimeSpan before = members.OwnTime;
            PieceOutcome outcome = await comparison.PieceAsync(next, cancellation);
            state.Compared(outcome.Compared > 1);
            whole &= outcome.Compared == members.Count;
            if (outcome.Difference is { } difference)
            {
                if (state.Found(difference))
                {
                    ServerLog.MembersDiffer(logger, difference.ToString());
                }

                if (Stop is not null && !HasAlarm && await Stop.TryAsync(difference, cancellation))
                {
                    return;
                }

                await AccuseAsync(difference, cancellation);
            }

            next = outcome.Next;
            TimeSpan pause = (members.OwnTime - before) * Idleness;
            await Task.Delay(pause > PauseMin ? pause : PauseMin, shared.Time, cancellation);
        }

        if (next is null && whole)
        {
            state.WholeRound(shared.Time.GetUtcNow());
        }
    }

    private async Task AccuseAsync(Difference difference, CancellationToken cancellation)
    {
        foreach (ulong member in difference.Accused)
        {
            if (shared.Reading(() => shared.Replica.Applier.Alarms.Contains((member, AlarmType.Corrupt))))
            {
                continue;
            }

            AlarmRequest alarm = new() { Action = AlarmRequest.Types.AlarmAction.Activate, MemberID = member, Alarm = AlarmType.Corrupt };
            ApplyOutcome outcome = await replica.ProposeAsync(CommandKind.Alarm, alarm, cancellation, shared.Replica.Self);
            if (outcome.Error is { } error)
            {
                // The next round finds the difference again and retries.
                ServerLog.AlarmNotRaised(logger, member.ToString("x", System.Globalization.CultureInfo.InvariantCulture), error.Text);
            }
        }
    }
}

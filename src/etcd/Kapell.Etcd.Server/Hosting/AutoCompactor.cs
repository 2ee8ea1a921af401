using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Server.Flags;
using Kapell.Etcd.Server.Logging;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Server.Hosting;

/// <summary>Auto-compaction: keeps the newest N revisions, or the history of a retention period.</summary>
/// <remarks>etcd: server/etcdserver/api/v3compactor</remarks>
internal sealed class AutoCompactor(ReplicaClient replica, SharedStore shared, EtcdOptions options, ILogger logger)
{
    private static readonly TimeSpan RevisionInterval = TimeSpan.FromMinutes(5);
    private readonly Queue<(long At, long Revision)> _seen = new();

    public async Task RunAsync(CancellationToken cancellation)
    {
        if (options.CompactionPeriod <= TimeSpan.Zero && options.CompactionRevisions <= 0)
        {
            return;
        }

        // Sample every tenth of the period, but at least every six minutes.
        // etcd: server/etcdserver/api/v3compactor/periodic.go
        TimeSpan tenth = TimeSpan.FromTicks(Math.Min(options.CompactionPeriod.Ticks, TimeSpan.TicksPerHour) / 10);
        TimeSpan interval = options.CompactionRevisions > 0 ? RevisionInterval : tenth;
        try
        {
            while (true)
            {
                await Task.Delay(interval, shared.Time, cancellation);
                await CompactAsync(cancellation);
            }
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            // The member is shutting down.
        }
    }

    private async Task CompactAsync(CancellationToken cancellation)
    {
        (long current, long compacted) = shared.Reading(() => (shared.Store.Revision, shared.Store.CompactRevision));
        long target = options.CompactionRevisions > 0 ? current - options.CompactionRevisions : OlderThanPeriod(current);
        if (target <= compacted || target <= 0 || shared.Replica.Raft.Leader != shared.Replica.Raft.Id)
        {
            return;
        }

        ApplyOutcome outcome = await replica.ProposeAsync(CommandKind.Compact, new CompactionRequest { Revision = target }, cancellation);
        if (outcome.Error is null)
        {
            ServerLog.AutoCompacted(logger, target);
        }
        else if (outcome.Error != EtcdError.Compacted)
        {
            ServerLog.AutoCompactionRefused(logger, target, outcome.Error.Text);
        }
    }

    private long OlderThanPeriod(long current)
    {
        long now = shared.Time.GetTimestamp();
        _seen.Enqueue((now, current));
        long target = 0;
        while (_seen.TryPeek(out (long At, long Revision) oldest) && shared.Time.GetElapsedTime(oldest.At, now) >= options.CompactionPeriod)
        {
            _seen.Dequeue();
            target = oldest.Revision;
        }

        return target;
    }
}

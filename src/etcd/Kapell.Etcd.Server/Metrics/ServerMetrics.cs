using System.Diagnostics;
using System.Globalization;
using Kapell.Base;
using Kapell.Etcd.Files.Backups;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Times;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Etcd.Server.Comparison;
using Kapell.Etcd.Server.Flags;
using Kapell.Etcd.Server.Peers;
using Kapell.Etcd.Server.Services;

namespace Kapell.Etcd.Server.Metrics;

/// <summary>Writes /metrics, using etcd's metric names wherever the meaning is the same.</summary>
internal sealed class ServerMetrics(
    ReplicaHost host, EtcdOptions options, CallCounter calls, WatchCounts watches, ComparisonState comparison, LeaderCalls leader,
    PeerMetrics peers,
    BackupKeeper? backups)
{
    private static readonly (string Name, GCKind Kind)[] CollectionKinds =
        [("young", GCKind.Ephemeral), ("full", GCKind.FullBlocking), ("background", GCKind.Background)];

    private long _healthSuccesses;
    private long _healthFailures;

    public void CountHealth(bool good)
    {
        if (good)
        {
            Interlocked.Increment(ref _healthSuccesses);
        }
        else
        {
            Interlocked.Increment(ref _healthFailures);
        }
    }

    public void Write(MetricsText text)
    {
        WriteServer(text);
        WriteStore(text);
        text.Gauge("etcd_disk_wal_write_bytes_total", "Bytes appended to the write-ahead log.", host.WalBytes);
        text.Counter("kapell_etcd_wal_flushes_total", "Flushes of the write-ahead log: one serves all writes that waited.", host.WalSyncs);
        WriteDisk(text, host.Times);
        WriteComparison(text);
        WriteBackups(text, backups);
        peers.Write(text);
        CallMetrics.Write(text, calls);
        WriteProcess(text, host.Shared.Time);
    }

    private void WriteServer(MetricsText text)
    {
        Raft.RaftNode raft = host.Shared.Replica.Raft;
        text.Gauge("etcd_server_has_leader", "1 while this member knows a leader.", raft.Leader.IsNone ? 0 : 1);
        text.Gauge("etcd_server_is_leader", "1 while this member leads.",
            raft.Leader == raft.Id ? 1 : 0);
        text.Gauge("etcd_server_is_learner", "1 while this member replicates without a vote.",
            raft.ConfState.Learners.Contains(raft.Id) ? 1 : 0);
        text.Counter("etcd_server_leader_changes_seen_total", "New leaders since this process started.", host.LeaderChanges);
        text.Gauge("etcd_server_proposals_committed_total", "Raft's commit index.", raft.Committed.Value);
        text.Gauge("etcd_server_proposals_applied_total", "Raft's applied index.",
            host.Shared.Replica.AppliedPosition.Index.Value);
        text.Gauge("etcd_server_proposals_pending", "Proposals accepted here and not applied yet.", host.PendingProposals);
        text.Counter("etcd_server_proposals_failed_total", "Proposals that timed out.", host.FailedProposals);
        text.Counter("etcd_server_slow_apply_total", "Batches of entries that exceeded --warning-apply-duration.",
            host.SlowApplies);
        text.Counter("etcd_server_slow_read_indexes_total",
            "ReadIndex requests that had to be retried.", host.SlowReads);
        text.Counter("etcd_server_read_indexes_failed_total", "Linearizable reads that timed out.", host.FailedReads);
        text.Counter("etcd_server_heartbeat_send_failures_total",
            "Heartbeats that this leader sent more than a tick late.", host.LateHeartbeats);
        text.Counter("etcd_server_learner_promote_successes",
            "Learners that this leader made voters.", host.Promotions + leader.Promotions);
        text.Counters("etcd_server_learner_promote_failures",
            "Promotions that this leader refused, by reason.",
            leader.FailedPromotions.Select(static f =>
            ($"Reason=\"{MetricsText.Escape(f.Reason)}\"", f.Times)));
        text.Counter("etcd_debugging_server_lease_expired_total", "Leases whose TTL ran out.", host.Shared.Replica.ExpiredLeases);
        text.Histograms("etcd_server_apply_duration_seconds", "Seconds to apply an entry, by operation and outcome.",
            host.Times.Applies.Show());
        text.Histograms("etcd_server_range_duration_seconds", "Seconds to read a key range, by outcome.", host.Times.Ranges.Show());
        text.Gauges("etcd_server_feature_enabled", "1 for each feature gate that is on, else 0.",
            options.Features.Select(static f =>
            ($"name=\"{f.Name}\",stage=\"{f.Stage}\"", f.IsOn ? 1L : 0L)));
        text.Gauge("etcd_server_quota_backend_bytes", "The store's quota.", options.Limits.QuotaBytes);
        text.Counter("etcd_server_health_success", "Health probes that passed.", Interlocked.Read(ref _healthSuccesses));
        text.Counter("etcd_server_health_failures", "Health probes that did not pass.", Interlocked.Read(ref _healthFailures));
        text.Gauges("etcd_server_version", "Always 1; the label has the etcd version that this member reports.",
            [($"server_version=\"{EtcdVersion.Server}\"", 1)]);
        text.Gauges("etcd_cluster_version", "Always 1; the label has the etcd version that the cluster reports.",
            [($"cluster_version=\"{EtcdVersion.ClusterShort}\"", 1)]);
        text.Gauges("etcd_server_id", "Always 1; the label has this member's ID.",
            [($"server_id=\"{raft.Id.Value:x}\"", 1)]);
    }

    private void WriteStore(MetricsText text) => host.Shared.Reading(() =>
    {
        Mvcc.MvccStore store = host.Shared.Store;
        text.Gauge("etcd_mvcc_db_total_size_in_bytes", "Size of records and index, with dead and free space.",
            store.AllocatedBytes);
        text.Gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "Size of live records and index, which counts towards the quota.",
            store.LiveBytes);
        text.Gauge("kapell_mvcc_value_files_bytes", "Size of the value files in use; 0 while all values are in memory.",
            store.Values?.FileBytes ?? 0);
        text.Gauge("kapell_mvcc_damaged_value_files", "Value files with a value that could not be read.",
            store.Values?.Damages.DistinctBy(static damage => damage.File).Count() ?? 0);
        text.Counter("etcd_mvcc_range_total", "Range reads in this member's store.", store.Counts.Ranges);
        text.Counter("etcd_mvcc_put_total", "Puts into this member's store.", store.Counts.Puts);
        text.Counter("etcd_mvcc_delete_total", "Deletions from this member's store.", store.Counts.Deletes);
        text.Counter("etcd_mvcc_txn_total", "Transactions in this member's store.", store.Counts.Transactions);
        text.Gauge("etcd_mvcc_db_open_read_transactions", "Checkpoints, snapshots and hashes that pin the store now.", store.Readers);
        text.Gauge("etcd_debugging_mvcc_total_put_size_in_bytes", "Bytes of all keys and values that were put.",
            store.Counts.PutBytes);
        text.Counter("etcd_debugging_mvcc_db_compaction_keys_total", "Records that compactions have freed.", store.CompactedRecords);
        text.Gauge("etcd_debugging_mvcc_current_revision", "The newest revision.", store.Revision);
        text.Gauge("etcd_debugging_mvcc_compact_revision", "History before this revision is gone.", store.CompactRevision);
        text.Gauge("etcd_debugging_auth_revision", "Rises with each change of users or roles.", host.Shared.Replica.Applier.Auth.Revision);
        text.Gauge("etcd_debugging_mvcc_keys_total", "Keys that exist now.", store.LiveKeyCount);
        text.Gauge("etcd_debugging_mvcc_watcher_total", "Watchers that are open now.", store.Watchers.Count);
        text.Gauge("etcd_debugging_mvcc_watch_stream_total", "Watch streams that are open now.", watches.Streams);
        text.Gauge("etcd_debugging_mvcc_slow_watcher_total", "Watchers that are catching up from history.", watches.Slow);
        text.Counter("etcd_debugging_mvcc_events_total", "Events delivered to watchers.", watches.Events);
        text.Gauge("kapell_etcd_leases", "Leases that are granted now.", store.Leases.Count);
        text.Counter("etcd_debugging_lease_granted_total", "Lease grants.", store.Leases.Granted);
        text.Counter("etcd_debugging_lease_revoked_total", "Lease revocations.", store.Leases.Revoked);
        text.Counter("etcd_debugging_lease_renewed_total", "Lease renewals.", store.Leases.Renewed);
        text.Histogram("etcd_debugging_lease_ttl_total", "TTLs of granted leases, in seconds.", store.Leases.Ttls);
        return true;
    });

    // etcd's backend and snap metrics measure its database; in Kapell the same names measure checkpoints.
    private static void WriteDisk(MetricsText text, MemberTimes times)
    {
        text.Histogram("etcd_disk_wal_fsync_duration_seconds", "Seconds per flush of the write-ahead log.", times.LogFlushes);
        text.Histogram("etcd_disk_wal_write_duration_seconds", "Seconds per append to the write-ahead log.", times.LogWrites);
        text.Histogram("etcd_disk_backend_commit_duration_seconds", "Seconds to write one piece of a checkpoint.",
            times.CheckpointPieces);
        text.Histogram("etcd_disk_backend_snapshot_duration_seconds", "Seconds to stream a snapshot to a client.", times.Snapshots);
        text.Histogram("etcd_disk_backend_defrag_duration_seconds", "Seconds to answer Defragment, which is a no-op.",
            times.Defragmentations);

        // Always 0, because Kapell never needs to defragment.
        text.Gauge("etcd_disk_defrag_inflight", "Always 0: this store needs no defragmentation.", 0);
        text.Histogram("etcd_snap_fsync_duration_seconds", "Seconds for a checkpoint's final flush and rename.", times.CheckpointFlushes);
        text.Histogram("etcd_debugging_snap_save_total_duration_seconds", "Seconds to write a whole checkpoint.",
            times.Checkpoints);
        text.Histogram("etcd_snap_db_fsync_duration_seconds", "Seconds to flush a leader's checkpoint.", times.ReceivedFlushes);
        text.Histogram("etcd_snap_db_save_total_duration_seconds", "Seconds to receive and store a leader's checkpoint.",
            times.ReceivedCheckpoints);
        text.Histogram("etcd_mvcc_hash_duration_seconds", "Seconds to compute the answer to Hash.", times.Hashes);
        text.Histogram("etcd_mvcc_hash_rev_duration_seconds", "Seconds to compute the answer to HashKV.",
            times.RevisionHashes);
        text.Histogram("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
            "Milliseconds for which one step of a compaction held the store.", times.Compactions.Pauses);
        text.Histogram("etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
            "Milliseconds from a compaction's start to its end.", times.Compactions.Totals);
        text.Gauge("etcd_debugging_mvcc_db_compaction_last", "When this process last compacted, in Unix seconds; 0 for never.",
            times.Compactions.LastSeconds);
    }

    private static void WriteBackups(MetricsText text, BackupKeeper? backups)
    {
        if (backups is not null)
        {
            text.Gauge("kapell_etcd_backup_reaches_seconds", "The latest restorable time, in seconds since unix epoch; 0 for never.",
                backups.ReachesSeconds);
            text.Gauge("kapell_etcd_backup_taken_seconds", "When the newest full backup was taken, since unix epoch; 0 for never.",
                backups.TakenSeconds);
            text.Counter("kapell_etcd_backup_failures_total", "How often the backup failed and was begun anew.", backups.Failures);
        }
    }

    private void WriteComparison(MetricsText text)
    {
        text.Counter("kapell_etcd_compared_stretches_total", "Key ranges that were compared with other members.",
            comparison.Stretches);
        text.Counter("kapell_etcd_uncompared_stretches_total", "Key ranges for which no other member answered.", comparison.Alone);
        text.Counter("kapell_etcd_comparison_rounds_total", "Rounds over all keys in which every member was compared.", comparison.Rounds);
        text.Gauge("kapell_etcd_last_comparison_round_seconds", "When the last comparison round ended, since unix epoch; 0 for none.",
            comparison.LastRoundSeconds);
        text.Gauges("kapell_etcd_difference", "The first differing key and revision of members, as found by this process.",
            comparison.Differences.Select(static d =>
            ($"members=\"{string.Join(' ', d.Accused.Select(static a => a.ToString("x", CultureInfo.InvariantCulture)))}\","
                + $"revision=\"{d.Revision}\",key=\"{MetricsText.Escape(Difference.Show(d.Key))}\"", 1L)));
    }

    private static void WriteProcess(MetricsText text, TimeProvider time)
    {
        using Process self = Process.GetCurrentProcess();
        text.Gauge("process_resident_memory_bytes", "Bytes that this process has in RAM.", self.WorkingSet64);
        text.Gauge("process_virtual_memory_bytes", "Bytes of this process's address space.", self.VirtualMemorySize64);
        text.Counter("process_cpu_seconds_total", "CPU seconds of this process, also those in the kernel.",
            (decimal)self.TotalProcessorTime.TotalSeconds);
        TimeSpan age = time.GetUtcNow() - self.StartTime.ToUniversalTime();
        text.Gauge("process_start_time_seconds", "When this process started, in Unix seconds.",
            (decimal)(time.GetUtcNow() - age - DateTimeOffset.UnixEpoch).TotalSeconds);
        GCMemoryInfo collected = GC.GetGCMemoryInfo(GCKind.Any);
        text.Gauge("dotnet_gc_heap_size_bytes", "Size of the GC heap after the last collection, including fragmentation.",
            collected.HeapSizeBytes);
        text.Gauge("dotnet_gc_fragmented_bytes", "Fragmented bytes in the GC heap.", collected.FragmentedBytes);
        text.Gauge("dotnet_gc_committed_bytes", "Memory committed for the GC heap.", collected.TotalCommittedBytes);
        text.Counters("dotnet_gc_collections_total", "Collections, by the oldest generation that was collected.",
            Enumerable.Range(0, GC.MaxGeneration + 1).Select(static g =>
            ($"generation=\"{g}\"", (long)GC.CollectionCount(g) - (g < GC.MaxGeneration ? GC.CollectionCount(g + 1) : 0))));
        text.Counter("dotnet_gc_allocated_bytes_total", "Bytes allocated on the GC heap.", GC.GetTotalAllocatedBytes());
        text.Counter("dotnet_gc_pause_seconds_total", "Total time that garbage collections paused the process.",
            (decimal)GC.GetTotalPauseDuration().TotalSeconds);
        text.Gauges("dotnet_gc_last_pause_seconds", "The longest pause of the last collection of each kind; 0 for none.",
            CollectionKinds.Select(static k =>
            ($"kind=\"{k.Name}\"", (decimal)LongestPause(GC.GetGCMemoryInfo(k.Kind)).TotalSeconds)));
        if (!Platform.IsLinux)
        {
            return; // File descriptor metrics need Linux's /proc.
        }

        int used = Directory.EnumerateFileSystemEntries("/proc/self/fd").Count();
        decimal limit = OpenFilesMax();
        text.Gauge("process_open_fds", "File descriptors that this process holds.", used);
        text.Gauge("process_max_fds", "This process's soft limit of file descriptors.", limit);
        text.Gauge("os_fd_used", "File descriptors that this process holds.", used);
        text.Gauge("os_fd_limit", "This process's soft limit of file descriptors.", limit);
    }

    // A background garbage collection pauses the process twice.
    private static TimeSpan LongestPause(GCMemoryInfo collected)
    {
        TimeSpan longest = TimeSpan.Zero;
        foreach (TimeSpan pause in collected.PauseDurations)
        {
            longest = pause > longest ? pause : longest;
        }

        return longest;
    }

    private static decimal OpenFilesMax()
    {
        // The line looks like "Max open files  1024  4096  files"; the first number is the soft limit.
        string? line = File.ReadLines("/proc/self/limits")
            .FirstOrDefault(static l => l.StartsWith("Max open files", StringComparison.Ordinal));
        string[] words = line?.Split(' ', StringSplitOptions.RemoveEmptyEntries) ?? [];
        return words.Length > 3 && decimal.TryParse(words[3], NumberStyles.None, CultureInfo.InvariantCulture, out decimal most) ? most : 0;
    }
}

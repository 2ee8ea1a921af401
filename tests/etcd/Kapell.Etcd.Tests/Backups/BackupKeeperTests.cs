using Google.Protobuf;
using Kapell.Base;
using Kapell.Etcd.Files.Backups;
using Kapell.Etcd.Files.Snapshots;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Storage;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Etcd.Tests.Backups;

/// <summary>Tests what a running member writes to its backup directory, across restarts and across a re-created cluster.</summary>
public sealed class BackupKeeperTests : IDisposable
{
    private const ulong Cluster = 7;
    private static readonly TimeSpan Patience = Wait.Deadline;

    // Backup timestamps have a resolution of one second, and the keeper writes a time mark every second: run the clock faster.
    private static readonly QuickClock Time = new(20);

    private readonly string _root = Directory.CreateTempSubdirectory("kapell-keeper-").FullName;
    private readonly FileDisk _disk = new();
    private readonly List<string> _warnings = [];
    private int _restored;

    private string Backups => Path.Combine(_root, "backups");

    private string Member => BackupFolder.MemberDirectory(Backups, Cluster, 1);

    [Fact]
    public async Task A_recreated_cluster_is_backed_up_beside_the_backups_of_the_old_one()
    {
        DateTimeOffset old = default;
        long oldest = await LiveAsync("old", async life =>
        {
            await life.PutAsync("old", 30);
            await life.UntilSafeAsync();
            old = Time.GetUtcNow();
            await life.UntilSafeAsync();
        });
        long newest = await LiveAsync("new", async life =>
        {
            await life.PutAsync("new", 3);
            await life.UntilSafeAsync();
        });
        Assert.True(newest < oldest);
        Assert.Single(BackupFolder.Of(Member));
        Assert.Single(BackupFolder.Of(BackupHistory.Of(Member)[^1].Directory));
        Assert.Equal(newest, Restore(default).Revision);
        Assert.Contains("has several histories", Assert.Single(_warnings), StringComparison.Ordinal);
        Assert.Equal(oldest, Restore(new RestorePoint(null, old)).Revision);
        Assert.Equal(oldest, Restore(new RestorePoint(oldest, null)).Revision);
        RestoredBackup both = Restore(new RestorePoint(newest, null));
        Assert.Equal(newest, both.Revision);
        Assert.Contains(BackupHistory.Of(Member)[^1].Directory, _warnings[^1], StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_recreated_member_with_the_same_indexes_and_terms_starts_a_new_history()
    {
        await LiveAsync("old", async life =>
        {
            await Wait.UntilAsync(() => life.Keeper!.TakenSeconds > 0); // Without an entry in the backup's log, only the term is compared.
            await life.PutAsync("old", 5);
            await life.UntilSafeAsync();
        });

        // When backups start, the new member's log has as many entries as the old one's, with the same terms.
        await LiveAsync("new", static life => life.PutAsync("new", 20), backs: false);
        long newest = await LiveAsync("new", async life =>
        {
            await life.PutAsync("new", 3);
            await life.UntilSafeAsync();
        });
        Assert.Equal(2, BackupHistory.Of(Member).Count);
        Assert.Equal(newest, Restore(default).Revision);
    }

    [Fact]
    public async Task Another_store_does_not_continue_a_backup_whose_log_is_empty()
    {
        await LiveAsync("old", async life =>
        {
            await life.PutAsync("old", 3);
            await Wait.UntilAsync(() => BackupFolder.Of(Member) is [.., { IsFinished: true } last] && last.ReadInfo().Revision == 4);
        }, interval: TimeSpan.FromMilliseconds(1));
        await LiveAsync("new", static life => life.PutAsync("new", 20), backs: false);
        await LiveAsync("new", static life => life.UntilSafeAsync());

        Assert.Equal(2, BackupHistory.Of(Member).Count);
    }

    [Fact]
    public async Task A_restarted_member_continues_its_backup()
    {
        long last = 0;
        for (int i = 0; i < 4; i++)
        {
            last = await LiveAsync("same", async life =>
            {
                await life.PutAsync("k", i == 2 ? 0 : 10);
                await life.UntilSafeAsync();
            });
        }

        Assert.Single(BackupHistory.Of(Member));
        Assert.Single(BackupFolder.Of(Member));
        Assert.Equal(last, Restore(default).Revision);
        Assert.Empty(_warnings);
    }

    [Theory]
    [InlineData("backup.json")]
    [InlineData("log/0000000000000001.wal")]
    public async Task An_unreadable_backup_is_kept_and_a_new_one_is_started(string file)
    {
        await LiveAsync("same", async life =>
        {
            await Wait.UntilAsync(() => life.Keeper!.TakenSeconds > 0); // Only writes after the full backup go into its log.
            await life.PutAsync("k", 10);
            await life.UntilSafeAsync();
        });
        BackupFolder damaged = Assert.Single(BackupFolder.Of(Member));
        using (FileStream stream = new(Path.Combine(damaged.Directory, file), FileMode.Open))
        {
            stream.Position = file == "backup.json" ? 0 : 500;
            stream.WriteByte((byte)'?');
        }

        long last = await LiveAsync("same", async life =>
        {
            for (int i = 0; i < 3; i++)
            {
                await life.PutAsync("k", 2);
                await life.UntilSafeAsync();
                await Task.Delay(TimeSpan.FromSeconds(1), Time, TestContext.Current.CancellationToken);
            }

            Assert.Equal(0, life.Keeper!.Failures);
        }, interval: TimeSpan.FromMilliseconds(1), retention: TimeSpan.FromMilliseconds(1));
        Assert.Equal(file == "backup.json", Directory.Exists(damaged.Directory));
        Assert.InRange(BackupHistory.Of(Member).Sum(h => BackupFolder.Of(h.Directory).Count), 1, 4);
        Assert.Equal(last, Restore(default).Revision);
    }

    [Fact]
    public async Task A_partitioned_member_does_not_report_its_backup_as_current()
    {
        await LiveAsync("cut", async life =>
        {
            await Wait.UntilAsync(() => life.Keeper!.TakenSeconds > 0);
            await Task.Delay(TimeSpan.FromSeconds(2), Time, TestContext.Current.CancellationToken); // two more rounds of the keeper
            Assert.Equal(0, life.Keeper!.ReachesSeconds);
        }, members: 2);
        BackupReplay replay = new(_disk, default, Files.Snapshots.ScratchValues.In(_disk, Member));
        using ReplayedBackup replayed = replay.Run(Assert.Single(BackupFolder.Of(Member)), []);

        // On a slow disk, the member applies its bootstrap entries after the backup has begun.
        DateTimeOffset known = replayed.Time > replayed.From.TakenAt ? replayed.Time.Value : replayed.From.TakenAt;
        Assert.InRange(replayed.Until, known.AddMilliseconds(-1), known.AddSeconds(1));
    }

    [Fact]
    public async Task A_gap_at_the_end_of_the_archived_log_starts_a_new_full_backup()
    {
        long last = await LiveAsync("gap", async life =>
        {
            await life.PutAsync("k", 3);
            await life.UntilSafeAsync();

            // Drop one entry only: the keeper could see each of several as a gap of its own.
            life.Host.Follower = null;
            await life.PutAsync("k", 1);
            await life.UntilSafeAsync();
        });
        Assert.Equal(2, BackupFolder.Of(Member).Count);
        Assert.Single(BackupHistory.Of(Member));
        Assert.Equal(last, Restore(default).Revision);
    }

    public void Dispose() => Directory.Delete(_root, recursive: true);

    /// <summary>Runs a member on the given data directory from start to stop and returns its final revision.</summary>
    private async Task<long> LiveAsync(
        string data, Func<Life, Task> work, bool backs = true, int members = 1, TimeSpan? interval = null, TimeSpan? retention = null)
    {
        ReplicaSettings settings = new()
        {
            DataDirectory = Path.Combine(_root, data),
            Founding = new Founding(Cluster, 1, [.. Enumerable.Range(1, members).Select(static i => new Member { ID = (ulong)i })]),
            TickMilliseconds = 20,
            SegmentBytes = 1 << 20,
        };
        Prng prng = new((ulong)Time.GetTimestamp());
        LoadedReplica loaded = ReplicaLoader.Load(_disk, settings, prng.Split());
        await using ReplicaHost host = new(loaded, _disk, settings, 1000, Time, prng.Split(), NullLogger.Instance);
        BackupSettings kept = new(Backups, interval ?? TimeSpan.FromHours(1), retention ?? TimeSpan.FromHours(1));
        await using BackupKeeper? keeper = backs
            ? new BackupKeeper(_disk, kept, settings.DataDirectory, host.Client, host.Shared, NullLogger.Instance)
            : null;
        host.Follower = keeper;
        host.Start();
        keeper?.Start();
        if (members == 1)
        {
            await host.Ready.WaitAsync(Patience, TestContext.Current.CancellationToken);
        }

        await work(new Life(host, keeper));
        return host.Shared.Reading(() => host.Shared.Store.Revision);
    }

    private RestoredBackup Restore(RestorePoint point)
    {
        RestoreSettings settings = new()
        {
            DataDirectory = Path.Combine(_root, "restored", $"{_restored++}"), Name = "one", PeerUrls = ["http://one:1"],
            InitialCluster = [("one", ["http://one:1"])], ClusterToken = "t",
        };
        return BackupRestore.Run(_disk, Backups, point, settings, _warnings.Add);
    }

    private sealed record Life(ReplicaHost Host, BackupKeeper? Keeper)
    {
        public async Task PutAsync(string key, int count)
        {
            for (int i = 0; i < count; i++)
            {
                PutRequest put = new() { Key = ByteString.CopyFromUtf8(key), Value = ByteString.CopyFromUtf8($"{i}") };
                ApplyOutcome outcome = await Host.Client.ProposeAsync(CommandKind.Put, put, TestContext.Current.CancellationToken);
                Assert.Null(outcome.Error);
            }
        }

        public async Task UntilSafeAsync()
        {
            long now = Time.GetUtcNow().ToUnixTimeSeconds();
            await Wait.UntilAsync(() => Keeper!.ReachesSeconds > now);
        }
    }
}

using System.Globalization;
using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Conformance.Etcd;

/// <summary>Tests backup and restore of a store under continuous writes.</summary>
[Trait("Members", "own")]
public sealed class BackupTests
{
    private static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_revision_and_a_point_in_time_are_restored_from_a_backup_taken_under_writes()
    {
        string backups = StoreProcess.NewDirectory();
        try
        {
            List<(long Revision, string Value, DateTimeOffset At, uint Hash)> written = [];
            using (StoreClient store = new(await StoreProcess.StartAsync(
                StoreKind.Kapell, Cancellation, null, "--backup-dir", backups, "--backup-interval", "2s", "--backup-retention", "1h")))
            {
                await WriteAsync(store, written, TimeSpan.FromSeconds(8));
                await UntilSafeAsync(store);
                store.Process.Kill();
            }

            Assert.True(Directory.GetDirectories(Assert.Single(Directory.GetDirectories(backups))).Length >= 3);
            foreach ((long revision, string value, DateTimeOffset at,
                uint hash) in ((int[])[2, 3, 4]).Select(part => written[written.Count / part]))
            {
                await RestoreAsync(backups, ["--to-revision", $"{revision}"], revision, value, hash);
                await RestoreAsync(backups, ["--to-time", at.ToString("o", CultureInfo.InvariantCulture)], revision, value, hash);
            }

            (long last, string newest, _, uint newestHash) = written[^1];
            await RestoreAsync(backups, [], last, newest, newestHash);
            (int code, string said) = await RestoreAsync(backups, StoreProcess.NewDirectory(), ["--to-revision", $"{last + 1000}"]);
            Assert.Equal(1, code);
            Assert.Contains($"revision {last + 1000} cannot be restored: the backups in {backups} end at revision {last}", said,
                StringComparison.Ordinal);
        }
        finally
        {
            Directory.Delete(backups, recursive: true);
        }
    }

    [Fact]
    public async Task Backups_older_than_the_retention_are_deleted()
    {
        string backups = StoreProcess.NewDirectory();
        try
        {
            using StoreClient store = new(await StoreProcess.StartAsync(
                StoreKind.Kapell, Cancellation, null, "--backup-dir", backups, "--backup-interval", "1s", "--backup-retention", "1s"));
            await Wait.UntilAsync(async () =>
            {
                await store.PutAsync("k", "again");
                return store.Process.Said.Contains("is older than the retention", StringComparison.Ordinal);
            });

            Assert.InRange(Directory.GetDirectories(Assert.Single(Directory.GetDirectories(backups))).Length, 1, 6);
        }
        finally
        {
            Directory.Delete(backups, recursive: true);
        }
    }

    private static async Task WriteAsync(StoreClient store, List<(long Revision, string Value, DateTimeOffset At, uint Hash)> written,
        TimeSpan length)
    {
        TimeProvider time = TimeProvider.System;
        long begun = time.GetTimestamp();
        for (int i = 0; time.GetElapsedTime(begun) < length; i++)
        {
            string value = $"value {i}";
            PutResponse put = await store.Kv.PutAsync(
                new PutRequest { Key = ByteString.CopyFromUtf8("now"), Value = ByteString.CopyFromUtf8(value) },
                cancellationToken: Cancellation);
            HashKVResponse hash = await store.Maintenance.HashKVAsync(new HashKVRequest { Revision = put.Header.Revision },
                cancellationToken: Cancellation);
            written.Add((put.Header.Revision, value, time.GetUtcNow(), hash.Hash));

            // The next write needs a later millisecond timestamp.
            await Wait.UntilAsync(() => time.GetUtcNow().ToUnixTimeMilliseconds() > written[^1].At.ToUnixTimeMilliseconds() + 1);
        }
    }

    private static async Task UntilSafeAsync(StoreClient store)
    {
        long now = TimeProvider.System.GetUtcNow().ToUnixTimeSeconds() + 1;
        const string name = "\nkapell_etcd_backup_reaches_seconds ";
        await Wait.ForAsync(ReachAsync, reaches => reaches > now);

        async Task<long> ReachAsync()
        {
            (_, string metrics) = await store.HttpGetAsync("/metrics");
            int at = metrics.IndexOf(name, StringComparison.Ordinal) + name.Length;
            return long.Parse(metrics[at..metrics.IndexOf('\n', at)], CultureInfo.InvariantCulture);
        }
    }

    private static async Task RestoreAsync(string backups, string[] point, long revision, string value, uint hash)
    {
        string data = StoreProcess.NewDirectory();
        try
        {
            (int code, string said) = await RestoreAsync(backups, data, point);
            Assert.True(code == 0, said);
            Assert.Contains($"restored revision {revision} ", said, StringComparison.Ordinal);
            Assert.Contains($"hash {hash}, verified", said, StringComparison.Ordinal);
            using StoreClient store = new(await StoreProcess.StartAsync(StoreKind.Kapell, Cancellation, data));
            RangeResponse found = await store.RangeAsync(new RangeRequest { Key = ByteString.CopyFromUtf8("now") });
            Assert.Equal((value, revision), (Assert.Single(found.Kvs).Value.ToStringUtf8(), found.Header.Revision));
        }
        finally
        {
            Directory.Delete(data, recursive: true);
        }
    }

    private static Task<(int Code, string Said)> RestoreAsync(string backups, string data, string[] point) => ProgramRun.CompleteAsync(
        Programs.Kapell,
        ["etcdutl", "restore", "--from", backups, "--data-dir", data, "--initial-advertise-peer-urls", "http://127.0.0.1:2380", .. point],
        "", Cancellation);
}

using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Storage.Backups;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class BackupCopiesTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-copies-");
    private readonly FakeTimeProvider _time = new(new DateTimeOffset(2030, 6, 1, 0, 0, 0, TimeSpan.Zero));
    private readonly SortedDictionary<string, byte[]> _bucket = new(StringComparer.Ordinal);
    private readonly ClusterLayout _layout;
    private readonly string _phrase;

    public BackupCopiesTests()
    {
        _layout = new ClusterLayout(_folder.FullName);
        Array.ForEach([_layout.Pki, _layout.Conf, _layout.Backups], static f => Directory.CreateDirectory(f));
        File.WriteAllText(_layout.ConfFile("backup-copies"),
            """{"place":"https://s3.example.org/b","keyId":"k","secret":"s","region":"r"}""");
        _phrase = BackupPhrase.Ensure(_layout);
    }

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task The_first_backup_after_a_disaster_deletes_only_what_has_expired()
    {
        Put(_phrase, 1, 2, 3, 4, 5, 6, 7, 8);
        await CopyAsync(Local());
        Assert.Equal([Name(7), Name(6), Name(5), Name(4), Name(3), Name(2), Name(1), Name(0)], _bucket.Keys.Where(IsBackup));
        Assert.Equal(7, _bucket.Keys.Count(static k => !IsBackup(k)));
    }

    [Fact]
    public async Task The_newest_four_of_this_cluster_stay_and_so_does_all_that_is_not_provably_its_own()
    {
        Put(_phrase, -1, 10, 20, 25, 30);
        Put(RecoveryPhrase.New(), 1, 2, 3, 4, 40);
        (_bucket[Name(41)], _bucket[Name(42)]) = ([], [1, 2, 3]);
        foreach (string name in (string[])[Name(43) + ".log", Path.ChangeExtension(Name(44), "tar"), "one-" + Name(45), "x/" + Name(46)])
        {
            _bucket[name] = Sealed(_phrase);
        }

        string[] before = [.. _bucket.Keys];
        await CopyAsync(Local());
        Assert.Equal([Name(30), Name(30) + ".log"], before.Except(_bucket.Keys));
    }

    [Fact]
    public async Task A_clock_that_is_a_year_ahead_deletes_no_copy()
    {
        Put(_phrase, 365, 366, 367, 368, 369, 370);
        await CopyAsync(Local());
        Assert.Equal(7, _bucket.Keys.Count(IsBackup));
    }

    [Fact]
    public async Task Another_clusters_copy_of_the_same_name_is_not_overwritten()
    {
        Put(RecoveryPhrase.New(), 0);
        byte[] theirs = _bucket[Name(0)];
        Assert.Contains("not of this cluster", (await Assert.ThrowsAsync<IOException>(() => CopyAsync(Local()))).Message);
        Assert.Same(theirs, _bucket[Name(0)]);
    }

    [Fact]
    public async Task A_backup_with_a_damaged_head_does_not_replace_its_copy()
    {
        FileInfo backup = Local();
        await CopyAsync(backup);
        byte[] intact = _bucket[Name(0)], damaged = [.. intact];
        damaged[SealedFile.HeaderBytes - 1] ^= 1;
        File.WriteAllBytes(backup.FullName, damaged);

        await CopyAsync(backup);

        Assert.Same(intact, _bucket[Name(0)]);
    }

    [Fact]
    public void A_chosen_folder_needs_no_disk_of_its_own()
    {
        new BackupSettings { Folder = Path.Combine(_folder.CreateSubdirectory("chosen").FullName, "one") }.Save(_layout);

        BackupSettings.EnsureFolder(_layout);
        BackupSettings.EnsureFolder(_layout);

        Assert.True(Directory.Exists(_layout.Backups));
    }

    [Fact]
    public async Task The_copy_of_a_log_never_shrinks()
    {
        FileInfo backup = Local();
        foreach ((int local, int copied) in new[] { (5, 5), (9, 9), (7, 9) })
        {
            File.WriteAllBytes(backup.FullName + ".log", new byte[local]);
            await CopyAsync(backup);
            Assert.Equal(copied, _bucket[Name(0) + ".log"].Length);
        }
    }

    /// <summary>A sealed file of two chunks.</summary>
    internal static byte[] Sealed(string phrase)
    {
        using MemoryStream bytes = new();
        using (Stream closed = SealedFile.Write(bytes, phrase))
        {
            closed.Write(new byte[SealedFile.HeadBytes]);
        }

        return bytes.ToArray();
    }

    private static bool IsBackup(string name) => name.EndsWith(ClusterBackup.Ending, StringComparison.Ordinal);

    private string Name(int daysAgo) => "one-" + ClusterBackup.NameAt(_time.GetUtcNow().AddDays(-daysAgo));

    private void Put(string phrase, params int[] daysAgo) =>
        Array.ForEach(daysAgo, days => (_bucket[Name(days)], _bucket[Name(days) + ".log"]) = (Sealed(phrase), [1]));

    private FileInfo Local()
    {
        string file = Path.Combine(_layout.Backups, ClusterBackup.NameAt(_time.GetUtcNow()));
        File.WriteAllBytes(file, Sealed(_phrase));
        return new FileInfo(file);
    }

    private Task CopyAsync(FileInfo backup) =>
        new BackupCopies(_layout, _time, _ => new MemoryBucket(_bucket)).CopyAsync([backup], "one", TestContext.Current.CancellationToken);
}

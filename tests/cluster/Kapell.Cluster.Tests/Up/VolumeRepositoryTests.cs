using Kapell.Cli.Up;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;
using Kapell.Cluster.Volumes;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Trees;
using Kapell.Storage;
using Kapell.Storage.Backups;
using Kapell.Testing;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Tests the repository of a server's own backups, with restic as the judge.</summary>
public sealed class VolumeRepositoryTests : IAsyncDisposable
{
    private const int MiB = 1 << 20;
    private readonly LoopbackServer _server = new();
    private readonly TestFolder _folder = new();
    private readonly TestClock _clock = new();
    private readonly Random _random = new(1);

    private static CancellationToken None => TestContext.Current.CancellationToken;

    private ClusterLayout Layout => _server.Layout;

    private string Volume => Path.Combine(Layout.Volumes, "pvc-a");

    private string Folder => VolumeRepository.FolderOf(Layout, BackupPhrase.Ensure(Layout));

    private FileInfo[] Packs => new DirectoryInfo(Path.Combine(Folder, "data")).GetFiles("*", SearchOption.AllDirectories);

    private long StoredMiB => Packs.Sum(static pack => pack.Length) / MiB;

    public async ValueTask DisposeAsync()
    {
        _folder.Dispose();
        await _server.DisposeAsync();
    }

    [Fact]
    public async Task Only_changes_are_stored_and_an_expired_backup_frees_its_own()
    {
        await _server.StartAsync();
        Write("photo", 8 * MiB);
        Write("table", 8 * MiB);
        string first = await SaveAsync(), second = await SaveAsync();
        Assert.Equal(16, StoredMiB);

        using (FileStream table = File.OpenWrite(Path.Combine(Volume, "table")))
        {
            table.Position = 3 * MiB;
            table.Write("a changed row"u8);
        }

        byte[] photo = File.ReadAllBytes(Path.Combine(Volume, "photo"));
        File.Delete(Path.Combine(Volume, "photo"));
        string last = await SaveAsync();
        Assert.Equal(17, StoredMiB);

        // A backup that its owner has renamed keeps its files.
        File.Delete(second);
        File.Move(first, first = Path.Combine(Layout.Backups, "kept.backup"));
        VolumeRepository.Expire(Layout, _clock, None);
        Assert.True(photo.SequenceEqual(File.ReadAllBytes(Path.Combine(Restore(first), "photo"))));

        File.Delete(first);
        VolumeRepository.Expire(Layout, _clock, None);
        Assert.Equal(8, StoredMiB);
        await StockRestic.CheckAsync(Layout);
        await GeneratedTree.AssertSameAsync(Volume, Restore(last));

        File.Delete(last);
        VolumeRepository.Expire(Layout, _clock, None);
        Assert.False(Directory.Exists(Folder));
    }

    [Fact]
    public async Task Restic_restores_a_volume_without_Kapell()
    {
        await _server.StartAsync();
        await TestProcess.RunAsync("bash", "-ec", """
            mkdir -p "$0"/{a/b,empty}; cd "$0"; seq 500000 >a/b/rows; ln a/b/rows again; ln -s a/b link; : >nothing; mkfifo pipe
            for name in $'two\nlines' 'a"b\\x41' 한글 $'\xff'; do echo "$name" >"$name"; done
            printf '{"nodes":[]}\n' >like-a-tree; chmod 4751 nothing; chmod 1777 empty; touch -d '1969-12-31 12:00:00.5' a/b/rows
            """, Volume);
        await SaveAsync();

        await StockRestic.RunAsync(Layout, "restore", "latest", "--path", "/pvc-a", "--target", _folder.Path);

        Assert.Empty((await TestProcess.RunAsync("rsync", "-naHOJci", "--delete", Volume + "/", _folder.PathOf("pvc-a") + "/")).Trim());
        await StockRestic.CheckAsync(Layout);
        Array.ForEach([Volume, _folder.PathOf("pvc-a")], FolderTree.Delete); // .NET cannot delete a name that is not UTF-8.
    }

    [Theory]
    [InlineData("data", 100)] // a blob
    [InlineData("data", -10)] // a pack's header
    [InlineData("index", 20)]
    [InlineData("keys", 20)]
    [InlineData("snapshots", 20)]
    public async Task A_week_of_backups_mends_a_flipped_bit(string kind, int offset)
    {
        await _server.StartAsync();
        Write("photo", 2 * MiB);
        await SettleAsync();
        string first = await SaveAsync();
        FileInfo victim = new DirectoryInfo(Path.Combine(Folder, kind)).GetFiles("*", SearchOption.AllDirectories).MaxBy(f => f.Length)!;
        byte[] bytes = File.ReadAllBytes(victim.FullName);
        bytes[offset < 0 ? bytes.Length + offset : offset] ^= 1;
        File.WriteAllBytes(victim.FullName, bytes);
        if (offset == 100)
        {
            Assert.Contains("cannot give \"photo\"", Assert.Single(TryRestore(first, _folder.PathOf("damaged")).Faults));
        }
        else
        {
            await GeneratedTree.AssertSameAsync(Volume, Restore(first));
        }

        for (int round = 0; round < 28 && File.Exists(victim.FullName); round++)
        {
            await SaveAsync();
            VolumeRepository.Expire(Layout, _clock, None);
        }

        await StockRestic.CheckAsync(Layout);
        await GeneratedTree.AssertSameAsync(Volume, Restore(first));
    }

    [Fact]
    public async Task Damage_in_one_volume_does_not_fail_the_next()
    {
        await _server.StartAsync();
        Write("photo", 4 * MiB);
        await TestProcess.RunAsync("bash", "-ec", "mkdir $0; head -c 2000000 /dev/urandom >$0/photo", Volume + "2");
        using (FileStream photo = File.OpenWrite(Path.Combine(Volume, "photo")))
        {
            photo.Position = MiB;
            photo.Write(new byte[MiB / 2]); // The second block is compressed, so its damage shows before that of the first.
        }

        string backup = await SaveAsync();
        using (FileStream pack = Packs.MaxBy(static pack => pack.Length)!.OpenWrite())
        {
            pack.Position = MiB - 2000;
            pack.Write(new byte[4096]);
        }

        Assert.Equal(["pvc-a"], TryRestore(backup, _folder.Path).Failed);
    }

    [Fact]
    public async Task The_next_backup_stores_a_damaged_folder_again()
    {
        await _server.StartAsync();
        Write("photo", 2 * MiB);
        await SettleAsync();
        await SaveAsync();
        string trees = Packs.MinBy(static pack => pack.Length)!.FullName;
        File.WriteAllBytes(trees, [.. File.ReadAllBytes(trees).Select(static (value, at) => (byte)(at == 20 ? value ^ 1 : value))]);

        await GeneratedTree.AssertSameAsync(Volume, Restore(await SaveAsync()));
        await StockRestic.CheckAsync(Layout);
    }

    [Fact]
    public async Task The_packs_of_a_killed_backup_serve_the_next_and_a_lost_folder_is_named()
    {
        await _server.StartAsync();
        Write("photo", 2 * MiB);
        File.Delete(await SaveAsync());
        Array.ForEach(["index", "snapshots"], kind => FolderTree.Delete(Path.Combine(Folder, kind)));

        string backup = await SaveAsync();
        Assert.Equal(2, StoredMiB);
        await StockRestic.CheckAsync(Layout);

        string elsewhere = _folder.PathOf("usb");
        Directory.Move(Layout.Backups, elsewhere);
        backup = Path.Combine(elsewhere, Path.GetFileName(backup));
        await GeneratedTree.AssertSameAsync(Volume, Restore(backup));
        FolderTree.Delete(Path.Combine(elsewhere, Path.GetFileName(Folder)));
        Assert.Contains("put that folder beside the backup", Assert.Single(TryRestore(backup, _folder.PathOf("none")).Faults));
    }

    [Fact]
    public async Task A_bucket_gets_only_changes_and_loses_only_what_has_expired()
    {
        await _server.StartAsync();
        SortedDictionary<string, byte[]> objects = [];
        BackupCopies copies = new(Layout, _clock, _ => new MemoryBucket(objects));
        await copies.SetAsync(new Dictionary<string, string> { [IBucket.Place] = "https://s3.test/b" }, None);
        async Task<long> UploadAsync()
        {
            VolumeRepository.Expire(Layout, _clock, None);
            await copies.CopyNewestAsync("one", None);
            return objects.Where(static o => o.Key.Contains("/data/", StringComparison.Ordinal)).Sum(static o => o.Value.Length) / MiB;
        }

        _clock.Jump(TimeSpan.FromDays(-1)); // The files' own times come later than the backups.
        Write("photo", 4 * MiB);
        string first = await SaveAsync();
        Assert.Equal(4, await UploadAsync());
        File.Delete(Path.Combine(Volume, "photo"));
        Write("table", 2 * MiB);
        await SaveAsync();
        Assert.Equal(6, await UploadAsync());

        // Neither a backup that its owner deletes on the server, nor a pack that the disk loses, costs the bucket anything.
        File.Delete(first);
        File.Delete(Packs.Single(static pack => pack.Length / MiB == 2).FullName);
        await SaveAsync();
        Assert.Equal(8, await UploadAsync());

        // The retention does not count a downtime, so the bucket keeps that backup, and its files with it.
        _clock.Jump(TimeSpan.FromDays(8));
        await SaveAsync();
        Assert.Equal(8, await UploadAsync());
        Assert.True(objects.Remove("one-" + Path.GetFileName(first)));
        Assert.Equal(4, await UploadAsync());

        // A pack that is damaged before its upload stays out, and the next backup replaces it.
        Write("note", MiB);
        File.Delete(await SaveAsync());
        string pack = Packs.Single(static pack => pack.Length / MiB == 1).FullName;
        File.WriteAllBytes(pack, [.. File.ReadAllBytes(pack).Select(static (value, at) => (byte)(at == 20 ? value ^ 1 : value))]);
        Assert.Contains("damaged on this server", (await Assert.ThrowsAsync<UpException>(() => copies.CopyNewestAsync("one", None))).Why);
        await SaveAsync();
        Assert.Equal(5, await UploadAsync());
        objects[objects.Keys.Single(name => Path.GetFileName(name) == Packs.MaxBy(static p => p.Length)!.Name)] = [];
        Assert.Equal(5, await UploadAsync());
        foreach ((string name, byte[] content) in objects)
        {
            _folder.Write("bucket/" + name, "");
            File.WriteAllBytes(_folder.PathOf("bucket/" + name), content);
        }

        string[] restic = [$"RESTIC_PASSWORD={BackupPhrase.Ensure(Layout)}", "restic", "--no-cache", "--repo",
            _folder.PathOf("bucket/" + BackupCopies.PrefixOf("one", Folder))];
        await TestProcess.RunAsync("env", [.. restic, "check", "--read-data"]);
        await TestProcess.RunAsync("env", [.. restic, "restore", "latest", "--target", _folder.Path]);
        await TestProcess.RunAsync("cmp", Path.Combine(Volume, "table"), _folder.PathOf("pvc-a/table"));
    }

    [Fact]
    public async Task Backups_in_a_folder_of_their_own_keep_to_their_size_and_retention()
    {
        await _server.StartAsync();
        new BackupSettings { Folder = _folder.PathOf("one"), Keep = TimeSpan.FromHours(20) }.Save(Layout);
        for (int i = 0; i < 7; i++)
        {
            Write("table", 2 * MiB);
            await SaveAsync();
        }

        async Task<(int, long)> SweepAsync(long bytesMax)
        {
            long bytes = await new BackupSweep(Layout, _clock) { BytesMax = bytesMax }.RunAsync(["pvc-a"], None);
            return (ClusterBackup.List(_folder.PathOf("one")).Count, bytes / MiB);
        }

        Assert.Equal((5, 10), await SweepAsync(long.MaxValue)); // The fifth has the objects of 20 hours ago.
        string restics = Path.Combine(Directory.CreateDirectory(Path.Combine(Folder, "locks")).FullName, new string('a', 64));
        File.WriteAllText(restics, "");
        File.SetLastWriteTimeUtc(restics, _clock.GetUtcNow().UtcDateTime);
        Assert.Equal((5, 10), await SweepAsync(7 * MiB));
        File.Delete(restics);
        Assert.Equal((3, 6), await SweepAsync(7 * MiB));
        Assert.Equal((2, 4), await SweepAsync(MiB));
        await GeneratedTree.AssertSameAsync(Volume, Restore(ClusterBackup.List(Layout.Backups)[0].FullName));
        Assert.False(Directory.Exists(Layout.UsualBackups));
    }

    [Theory]
    [InlineData(50, 100, long.MaxValue, 5, "")]
    [InlineData(10, 100, long.MaxValue, 1, "less than a fifth")]
    [InlineData(1000, 10_000, long.MaxValue, 5, "")] // Other files fill this disk.
    [InlineData(50, 100, 3 * MiB, 1, "--backup-size")]
    public async Task Copies_between_backups_go_early_if_that_makes_room(long free, long total, long bytesMax, int left, string reason)
    {
        await _server.StartAsync();
        new BackupSettings { BytesMax = bytesMax }.Save(Layout);
        _clock.Jump(TimeSpan.FromMinutes(65 - _clock.GetUtcNow().Minute));
        List<string> said = [];
        CopyExpiry expiry = new(Layout, () => new DiskSpace("", free * MiB, total * MiB), said.Add, _clock);
        BackupSettings.EnsureFolder(Layout);
        for (int i = 0; i < 5; i++)
        {
            _clock.Jump(TimeSpan.FromMinutes(2));
            Write("table", 2 * MiB);
            using VolumeRepository repository = new(Layout, BackupPhrase.Ensure(Layout), _clock, None);
            using SnapshotWriter copy = repository.BeginCopy(["pvc-a"]);
            BlobId tree = copy.Write(TreeWalker.Read(Layout.Volumes, "pvc-a").Prepend(new VolumePart("pvc-a")))["pvc-a"];
            repository.AddSnapshot(tree, "pvc-a", "one", [], backup: null);
        }

        expiry.RunIfDue(None);

        SavedCopy[] copies = [.. new VolumeCopies(Layout, _clock).Of("pvc-a")];
        Assert.Equal((left, 2 * left), (copies.Length, StoredMiB));
        Assert.InRange(_clock.GetUtcNow() - copies.Max(static copy => copy.Time), TimeSpan.Zero, TimeSpan.FromMinutes(1));
        Assert.Contains(reason, string.Concat(said), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(900, true, 166)]
    [InlineData(160, true, 155)]
    [InlineData(140, true, 50)]
    [InlineData(300, false, 100)]
    public void A_copy_always_has_some_room_and_causes_no_disk_pressure(long free, bool isOfNode, long reserve) =>
        Assert.Equal(reserve, CopyRoom.ReserveOf(free, total: 1000, isOfNode));

    [Fact]
    public async Task Full_copies_for_a_locked_bucket_do_not_fill_the_disk()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "needs root");
        await _server.StartAsync();
        await TestProcess.RunAsync("bash", "-ec", "mkdir $0; mount -t tmpfs -o size=60m tmpfs $0", _folder.PathOf("small"));
        try
        {
            new BackupSettings { Folder = _folder.PathOf("small/backups") }.Save(Layout);
            File.WriteAllText(Layout.ConfFile(BackupCopies.SettingsName), """{"place":"https://s3.test/b","lockDays":"30"}""");
            SortedDictionary<string, byte[]> bucket = [];
            BackupKeeper keeper = new(Layout, "one", _server.Options.EtcdPort, static _ => { }, _clock)
            {
                WithVolumes = true,
                OpenBucket = _ => new MemoryBucket(bucket),
            };
            async Task<string> SaveAsync(bool fits)
            {
                _clock.Jump(TimeSpan.FromHours(6));
                Assert.Equal(fits, await Record.ExceptionAsync(() => keeper.SaveIfDueAsync(None)) is null);
                await keeper.CopyIfDueAsync(None);
                Assert.InRange(DiskSpace.In(Layout.Backups).FreeBytes, 8 * MiB, 60 * MiB);
                return BackupKeeper.List(Layout)[0].FullName;
            }

            for (int i = 0; i < 9; i++)
            {
                Write("table", 8 * MiB);
                await GeneratedTree.AssertSameAsync(Volume, Restore(await SaveAsync(fits: true)));
            }

            Assert.Equal(8 * MiB, new VolumeCopies(Layout, _clock).Of("pvc-a").First().Measure(None));
            Write("photos", 50 * MiB);
            Assert.Contains("could not be saved", Assert.Single(TryRestore(await SaveAsync(fits: false), _folder.PathOf("none")).Faults));
        }
        finally
        {
            await TestProcess.RunAsync("umount", "--lazy", _folder.PathOf("small"));
        }
    }

    [Fact]
    public async Task A_restore_warns_of_a_volume_that_was_read_after_the_requested_time()
    {
        await _server.StartAsync();
        Write("table", MiB);
        string backup = await SaveAsync();
        VolumeRestore restore = new(_folder.Path, new VolumeProgress(TimeProvider.System, null)) { At = _clock.GetUtcNow().AddHours(-1) };

        ClusterBackup.Extract(backup, BackupPhrase.Ensure(Layout), null, restore);

        Assert.Contains("later writes than requested", Assert.Single(restore.Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_backup_that_overlaps_another_hides_no_later_copy_and_one_that_is_passed_over_is_named()
    {
        await _server.StartAsync();
        Write("table", MiB);
        string earlier = await SaveAsync(), backup = await SaveAsync(), phrase = BackupPhrase.Ensure(Layout);
        DateTimeOffset Add(string? name, params string[] tags) => AddSnapshot(backup, "pvc-a", name, tags);

        Add(Path.GetFileName(earlier));
        DateTimeOffset whole = Add(null), mixed = Add(null, SnapshotTags.Unfrozen);
        string next = ClusterBackup.NameAt(_clock.GetUtcNow());
        Add(next);
        File.Copy(backup, Path.Combine(Layout.Backups, next));
        VolumeRestore restore = new(_folder.Path, new VolumeProgress(TimeProvider.System, null)) { At = Add(null).AddHours(1) };

        ClusterBackup.Extract(backup, phrase, null, restore);

        Assert.Collection(restore.Warnings,
            line => Assert.Matches($"{mixed:HH:mm}:..Z is passed over", line), line => Assert.Matches($"as of .* {whole:HH:mm}:", line));
    }

    [Fact]
    public async Task An_interrupted_backup_hides_no_later_copy()
    {
        await _server.StartAsync();
        Write("table", MiB);
        string backup = await SaveAsync();
        AddSnapshot(backup, "pvc-a", ClusterBackup.NameAt(_clock.GetUtcNow().AddMinutes(1)));
        DateTimeOffset last = AddSnapshot(backup, "pvc-a", name: null);
        VolumeRestore restore = new(_folder.Path, new VolumeProgress(TimeProvider.System, null)) { At = last.AddHours(1) };

        ClusterBackup.Extract(backup, BackupPhrase.Ensure(Layout), null, restore);

        Assert.Matches($"as of .* {last:HH:mm}:", Assert.Single(restore.Warnings));
    }

    [Fact]
    public async Task A_copy_counts_and_expires_only_with_the_snapshots_of_all_its_claims()
    {
        await _server.StartAsync();
        Write("table", MiB);
        string backup = await SaveAsync(), whole = SnapshotTags.NewGroup(2), torn = SnapshotTags.NewGroup(2);
        AddSnapshot(backup, "pvc-log", name: null, whole);
        DateTimeOffset together = AddSnapshot(backup, "pvc-a", name: null, whole), cut = AddSnapshot(backup, "pvc-a", name: null, torn);
        AddSnapshot(backup, "pvc-log", name: null);
        VolumeRepository.Expire(Layout, _clock, None, copiesSince: DateTimeOffset.MaxValue);
        VolumeRestore restore = new(_folder.Path, new VolumeProgress(TimeProvider.System, null)) { At = cut.AddHours(1) };

        ClusterBackup.Extract(backup, BackupPhrase.Ensure(Layout), null, restore);

        Assert.Collection(restore.Warnings,
            line => Assert.Matches($"{cut:HH:mm}:..Z is passed over", line), line => Assert.Matches($"as of .* {together:HH:mm}:", line));
        Assert.NotNull(SavedCopy.Best(new VolumeCopies(Layout, _clock).Of("pvc-a"), Timeline.End)?.Newer);
    }

    [Theory]
    [InlineData(2, true)]
    [InlineData(-2, false)]
    public async Task The_newest_state_has_the_copy_that_was_made_last_whatever_the_clock_said(int days, bool isBeforeBackup)
    {
        await _server.StartAsync();
        Write("old", 1);
        string backup = await SaveAsync(), phrase = BackupPhrase.Ensure(Layout);
        BlobId old = ClusterBackup.ReadLinks(backup, phrase)["pvc-a"].Tree;
        Write("new", 1);
        backup = isBeforeBackup ? backup : await SaveAsync();
        _clock.Jump(TimeSpan.FromDays(days));
        using (VolumeRepository repository = new(Layout, phrase, _clock, None))
        {
            repository.AddSnapshot(old, "pvc-a", "one", [], backup: null);
        }

        _clock.Jump(TimeSpan.FromDays(-days));
        backup = isBeforeBackup ? await SaveAsync() : backup;
        VolumeRestore restore = new(_folder.Path, new VolumeProgress(TimeProvider.System, null)) { At = Timeline.End };

        ClusterBackup.Extract(backup, phrase, null, restore);

        Assert.Equal(isBeforeBackup, File.Exists(_folder.PathOf("pvc-a/new")));
    }

    [Fact]
    public async Task A_backup_from_the_future_does_not_stand_in_for_a_volumes_last_copy()
    {
        await _server.StartAsync();
        Write("old", 1);
        _clock.Jump(TimeSpan.FromDays(400));
        await SaveAsync();
        _clock.Jump(TimeSpan.FromDays(-400));
        Write("new", 1);
        string last = await SaveAsync();
        LastCopies copies = new(Layout, _clock);

        copies.Note(["pvc-a"], expired: []);

        Assert.Contains(last, copies.Find());
    }

    [Fact]
    public async Task A_volumes_last_backup_stays_while_it_is_unreadable_until_a_later_one_replaces_it()
    {
        await _server.StartAsync();
        Write("photo", 1);
        string last = await SaveAsync();
        async Task AgeAsync()
        {
            _clock.Jump(TimeSpan.FromDays(10));
            await SaveAsync();
            await new BackupSweep(Layout, _clock).RunAsync(["pvc-a"], None);
        }

        void FlipBit()
        {
            byte[] content = File.ReadAllBytes(last);
            content[100] ^= 1;
            File.WriteAllBytes(last, content);
        }

        File.Delete(Path.Combine(Volume, "photo"));
        await AgeAsync();
        FlipBit();
        for (int i = 0; i < 6; i++)
        {
            await AgeAsync();
        }

        FlipBit();
        Assert.True(TryRestore(last, _folder.PathOf("restored")).Has("pvc-a"));

        FlipBit();
        Write("other", 1);
        await AgeAsync();
        Assert.False(File.Exists(last));
    }

    [Fact]
    public async Task A_bad_sector_in_an_old_backup_stops_neither_restores_nor_the_expiry()
    {
        const string Unreadable = "/sys/devices/software/power/autosuspend_delay_ms"; // has a length, and each read gives EIO
        Assert.SkipUnless(File.Exists(Unreadable), "needs a kernel with power management");
        await _server.StartAsync();
        Write("photo", 1);
        string old = await SaveAsync(), newest = await SaveAsync();
        File.Delete(old);
        File.CreateSymbolicLink(old, Unreadable);
        string phrase = BackupPhrase.Ensure(Layout);

        await new BackupSweep(Layout, _clock).RunAsync(["pvc-a"], None);

        Assert.Equal(newest, Assert.Single(new VolumeCopies(Layout, _clock).Of("pvc-a")).Backup);
        Assert.Equal((newest, phrase), BackupSource.Choose(Layout.Backups, [RecoveryPhrase.New(), phrase], Timeline.End, null));
    }

    [Fact]
    public async Task A_jump_of_the_clock_expires_no_copy_between_the_backups_that_stay()
    {
        await _server.StartAsync();
        Write("table", 1);
        string phrase = BackupPhrase.Ensure(Layout);
        BlobId tree = ClusterBackup.ReadLinks(await SaveAsync(), phrase)["pvc-a"].Tree;
        for (int hour = 0; hour < 3; hour++)
        {
            _clock.Jump(TimeSpan.FromHours(1));
            using VolumeRepository repository = new(Layout, phrase, _clock, None);
            repository.AddSnapshot(tree, "pvc-a", "one", [], backup: null);
        }

        _clock.Jump(TimeSpan.FromDays(400));
        VolumeRepository.Expire(Layout, _clock, None);

        Assert.Equal(3, new VolumeCopies(Layout, _clock).Of("pvc-a").Count(static copy => copy.Backup is null));
    }

    [Fact]
    public async Task The_last_copy_of_a_volume_that_no_backup_has_stays_while_room_is_short()
    {
        await _server.StartAsync();
        Write("table", 1);
        string phrase = BackupPhrase.Ensure(Layout);
        BlobId tree = ClusterBackup.ReadLinks(await SaveAsync(), phrase)["pvc-a"].Tree;
        using (VolumeRepository repository = new(Layout, phrase, _clock, None))
        {
            repository.AddSnapshot(tree, "pvc-late", "dead", [], backup: null);
        }

        _clock.Jump(TimeSpan.FromHours(3));
        VolumeRepository.Expire(Layout, _clock, None, copiesSince: DateTimeOffset.MaxValue);

        Assert.Single(new VolumeCopies(Layout, _clock).Of("pvc-late"));
    }

    [Fact]
    public async Task The_size_of_a_copy_counts_a_block_for_each_small_file()
    {
        await _server.StartAsync();
        for (int i = 0; i < 256; i++)
        {
            Write($"mail-{i}", 10);
        }

        await SaveAsync();

        Assert.InRange(Assert.Single(new VolumeCopies(Layout, _clock).Of("pvc-a")).Measure(None), MiB, 2 * MiB);
    }

    [Fact]
    public async Task A_backup_of_a_former_phrase_serves_an_undo_and_expires()
    {
        await _server.StartAsync();
        Write("table", 1);
        string early = await SaveAsync(), former = BackupPhrase.Ensure(Layout);
        DateTimeOffset mistake = _clock.GetUtcNow();
        File.Move(Layout.PkiFile(ClusterLayout.PhraseName), Layout.PkiFile(ClusterLayout.FormerPhrasesName));
        new BackupSettings { Keep = TimeSpan.FromHours(12) }.Save(Layout);
        for (int i = 0; i < 4; i++)
        {
            await SaveAsync();
        }

        Assert.Equal((early, former), BackupSource.Choose(Layout.Backups, BackupSource.PhrasesOn(Layout), mistake, null));

        File.Delete(Layout.ConfFile(BackupExpiry.IdsName)); // as after a restore
        File.WriteAllText(Layout.PhraseShownFile, "");
        await new BackupSweep(Layout, _clock).RunAsync(["pvc-a"], None);
        Assert.False(File.Exists(early));
    }

    [Fact]
    public void An_empty_copy_says_so_and_names_the_last_one_with_files()
    {
        DateTimeOffset now = _clock.GetUtcNow();
        SavedCopy At(int daysAgo, bool isEmpty) => SavedCopy.Empty with { Time = now.AddDays(-daysAgo), IsEmpty = isEmpty };
        SavedCopy best = SavedCopy.Best([At(9, isEmpty: false), At(5, isEmpty: false), At(3, isEmpty: true)], now)!;

        Assert.Contains("3 days ago (EMPTY)", best.Describe(now), StringComparison.Ordinal);
        Assert.Matches("5 days ago; .* restore a/b --at ", best.OfferOther("a/b", now));
    }

    [Fact]
    public void Snapshots_between_backups_thin_out_but_the_last_whole_one_stays()
    {
        DateTimeOffset now = new(2027, 1, 10, 12, 0, 0, TimeSpan.Zero);
        Snapshot At(string volume, int minutesAgo, params string[] tags) =>
            new(default, default, [SnapshotTags.BetweenBackups, .. tags], volume, now.AddMinutes(-minutesAgo));
        Snapshot[] kept = [At("a", -500), At("a", 1), At("a", 2), At("a", 70), At("a", 130), At("dead", 5000)];
        Snapshot[] expired = [At("a", 65, SnapshotTags.Unfrozen), At("a", 80), At("a", 2000), At("dead", 5100), At("deleted", 5000)];

        HashSet<string> inBackups = ["a", "dead"];
        Assert.Equal(expired.ToHashSet(),
            SnapshotTags.Expired([.. kept, .. expired], now, now.AddDays(-1), inBackups, isShort: false).ToHashSet());

        // Without room, only the last copies stay, also of a volume that no backup has yet.
        Snapshot[] last = [At("new", 3), At("dead", 4000, SnapshotTags.Incomplete)];
        Assert.Equal([kept[2], kept[3], kept[4]],
            SnapshotTags.Expired([.. kept, .. last], now, DateTimeOffset.MaxValue, inBackups, isShort: true));
    }

    [Fact]
    public async Task A_volume_that_a_long_backup_reads_late_has_that_time()
    {
        await _server.StartAsync();
        Write("table", MiB);
        string backup = await SaveAsync();
        using (VolumeRepository repository = new(Layout, BackupPhrase.Ensure(Layout), _clock, None))
        {
            _clock.Jump(TimeSpan.FromHours(2));
            BlobId tree = ClusterBackup.ReadLinks(backup, BackupPhrase.Ensure(Layout))["pvc-a"].Tree;
            repository.AddSnapshot(tree, "pvc-a", "one", [], Path.GetFileName(backup));
        }

        Assert.Null(SavedCopy.Best(new VolumeCopies(Layout, _clock).Of("pvc-a"), _clock.GetUtcNow().AddHours(-1)));
    }

    [Fact]
    public async Task The_newest_copy_is_the_last_one_made_also_after_the_clock_was_set_back()
    {
        await _server.StartAsync();
        Write("table", 1);
        string phrase = BackupPhrase.Ensure(Layout);
        BlobId tree = ClusterBackup.ReadLinks(await SaveAsync(), phrase)["pvc-a"].Tree;
        SavedCopy CopyAfter(TimeSpan jump)
        {
            _clock.Jump(jump);
            using (VolumeRepository repository = new(Layout, phrase, _clock, None))
            {
                repository.AddSnapshot(tree, "pvc-a", "one", [], backup: null);
            }

            return SavedCopy.Best(new VolumeCopies(Layout, _clock).Of("pvc-a"), Storage.Backups.Timeline.End)!;
        }

        SavedCopy ahead = CopyAfter(TimeSpan.FromHours(20)), last = CopyAfter(TimeSpan.FromHours(-19));

        Assert.True(last.Time < ahead.Time);
        Assert.EndsWith("by a clock that was ahead", ahead.Describe(_clock.GetUtcNow()), StringComparison.Ordinal);

        // A new phrase begins a repository that knows nothing of the wrong date.
        File.Move(Layout.PkiFile(ClusterLayout.PhraseName), Layout.PkiFile(ClusterLayout.FormerPhrasesName));
        string backup = await SaveAsync();
        Assert.Equal(backup, SavedCopy.Best(new VolumeCopies(Layout, _clock).Of("pvc-a"), Storage.Backups.Timeline.End)!.Backup);
    }

    [Theory]
    [InlineData(0, 0)]
    [InlineData(1, 1)]
    [InlineData(3, 3)]
    [InlineData(9, 9)]
    [InlineData(19, 19)]
    [InlineData(20, null)]
    public void A_lost_nodes_claim_gets_a_copy_that_can_be_read(int damaged, int? minutesAgo)
    {
        DateTimeOffset now = _clock.GetUtcNow();
        SavedCopy[] copies = [.. Enumerable.Range(0, 20).Select(i => SavedCopy.Empty with { Time = now.AddMinutes(-i) })];
        SavedCopy Choose() => SavedCopy.Readable(copies, now,
            copy => copy.Time > now.AddMinutes(-damaged) ? throw new InvalidDataException("a block") : copy.Read(""))!;

        if (minutesAgo is { } age)
        {
            Assert.Equal((now.AddMinutes(-age), damaged > 0 ? "a block" : null), (Choose().Time, Choose().Damage));
        }
        else
        {
            Assert.Throws<InvalidDataException>(Choose);
        }
    }

    [Fact]
    public async Task The_size_of_a_copy_leaves_out_holes_and_second_names()
    {
        await _server.StartAsync();
        Write("table", 3 * MiB);
        await TestProcess.RunAsync("truncate", "-s", "500M", Path.Combine(Volume, "sparse"));
        await TestProcess.RunAsync("ln", Path.Combine(Volume, "table"), Path.Combine(Volume, "again"));
        await SaveAsync();

        Assert.InRange(Assert.Single(new VolumeCopies(Layout, _clock).Of("pvc-a")).Measure(None), 3 * MiB, 5 * MiB);
    }

    [Fact]
    public void A_whole_copy_wins_but_names_the_newer_one()
    {
        DateTimeOffset now = _clock.GetUtcNow();
        SavedCopy At(int daysAgo, bool isWhole) => SavedCopy.Empty with { Time = now.AddDays(-daysAgo), IsWhole = isWhole };
        SavedCopy best = SavedCopy.Best([At(90, isWhole: true), At(3, isWhole: false), At(5, isWhole: false)], now)!;

        Assert.Contains("90 days ago", best.Describe(now), StringComparison.Ordinal);
        Assert.Matches("3 days ago .* restore a/b --accept-damage", best.OfferOther("a/b", now));
    }

    [Fact]
    public void A_wide_folder_and_a_vast_hole_come_back_and_files_at_rest_are_known()
    {
        const int Files = 30_000;
        const long Vast = 4L << 40;
        FileMetadata plain = new(FileType.Regular, 0x1A4, 0, 0, default, default);
        static byte[] Text(int number) => BitConverter.GetBytes(number + 1);
        FileEntry FileOf(int n) =>
            new(FileCalls.Name($"{n}"), plain, []) { Content = [new Extent(0, Text(n))], Stamp = new FileStamp((ulong)n, 1, sizeof(int)) };
        IEnumerable<TreeEntry> entries =
        [
            new VolumePart("a"), new FolderStart(FileCalls.Name("a")), FileOf(7) with { Content = [] },
            .. Enumerable.Range(0, Files).Reverse().Select(FileOf),
            new FileEntry(FileCalls.Name("hole"), plain, []) { Content = [new Extent(Vast, Text(0))] },
            new FolderEnd(plain with { Type = FileType.Folder }, []),
        ];
        string folder = _folder.PathOf("repository");
        using RepositoryWriter repository = new(folder, "password", _clock.GetUtcNow());
        using SnapshotWriter first = repository.BeginCopy([], None);
        BlobId tree = first.Write(entries)["a"];

        using SnapshotReader reader = new(folder, "password", _folder.Path);
        static string Show(Extent part) => part.Data.IsEmpty ? "" : $" {part.Offset}:{BitConverter.ToInt32(part.Data.Span)}";
        IEnumerable<string> found = reader.Read(tree).OfType<FileEntry>()
            .Select(static file => TreeNode.Quote(file.Name.AsSpan(..^1)) + string.Concat(file.Content.Select(Show)));
        IEnumerable<string> expected = Enumerable.Range(0, Files).Select(static n => $"{n} 0:{n + 1}").Order(StringComparer.Ordinal);
        Assert.Equal([.. expected, $"hole {Vast}:1"], found.ToArray());

        using SnapshotWriter second = repository.BeginCopy([tree], None);
        Assert.Equal(Files, second.Known.Count());
    }

    /// <summary>Waits until the files are old enough to get a stamp.</summary>
    private Task SettleAsync() => Wait.UntilAsync(() => DateTime.UtcNow - Directory.GetLastWriteTimeUtc(Volume) > TimeSpan.FromSeconds(3));

    private void Write(string name, int length)
    {
        byte[] content = new byte[length];
        _random.NextBytes(content);
        File.WriteAllBytes(Path.Combine(Directory.CreateDirectory(Volume).FullName, name), content);
    }

    private async Task<string> SaveAsync()
    {
        _clock.Jump(TimeSpan.FromHours(6));
        string file = Path.Combine(Directory.CreateDirectory(Layout.Backups).FullName, ClusterBackup.NameAt(_clock.GetUtcNow()));
        BackupFacts saved =
            await new ClusterBackup(Layout, _clock) { SharesVolumes = true }.SaveAsync(file, _server.Options.EtcdPort, true, None);
        Assert.False(saved.LacksClaims, saved.LeftOut);
        return file;
    }

    /// <summary>Adds a snapshot with a backup's files a minute later, and returns its time.</summary>
    /// <param name="name">The snapshot's backup; null for one between backups.</param>
    private DateTimeOffset AddSnapshot(string backup, string volume, string? name, params string[] tags)
    {
        string phrase = BackupPhrase.Ensure(Layout);
        _clock.Jump(TimeSpan.FromMinutes(1));
        DateTimeOffset now = _clock.GetUtcNow();
        using VolumeRepository repository = new(Layout, phrase, _clock, None);
        repository.AddSnapshot(ClusterBackup.ReadLinks(backup, phrase)["pvc-a"].Tree, volume, "one", tags, name, now);
        return now;
    }

    private VolumeRestore TryRestore(string backup, string folder)
    {
        VolumeRestore restore = new(folder, new VolumeProgress(TimeProvider.System, null));
        ClusterBackup.Extract(backup, BackupPhrase.Ensure(Layout), null, restore);
        return restore;
    }

    /// <returns>The restored volume.</returns>
    private string Restore(string backup)
    {
        string folder = _folder.PathOf($"{Guid.NewGuid()}");
        VolumeRestore restore = TryRestore(backup, folder);
        Assert.Empty(restore.Faults.Concat(restore.Warnings));
        return Path.Combine(folder, "pvc-a");
    }
}

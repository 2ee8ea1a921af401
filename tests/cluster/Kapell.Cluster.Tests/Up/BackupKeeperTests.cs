using System.Net;
using System.Net.Sockets;
using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using Kapell.Cli.Up;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Servers;
using Kapell.Core.Pods;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Kapell.Storage.Backups;
using Kapell.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Tests backups of a running store and API server. Only the clock of the <c>BackupKeeper</c> is advanced.</summary>
public sealed class BackupKeeperTests : IAsyncLifetime
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-keeper-");
    private readonly TestClock _clock = new();
    private readonly List<string> _said = [];
    private readonly Ports _ports = new(4);
    private readonly ClusterLayout _layout;
    private readonly ClusterOptions _options;
    private readonly ClusterHost _host;
    private KubeClient _client = null!; // set by InitializeAsync

    public BackupKeeperTests()
    {
        _layout = new ClusterLayout(Path.Combine(_folder.FullName, "a"));
        _options = ClusterOptions.OnLoopback(_layout.DataDir, "one") with
        {
            Durable = false, SecurePort = _ports.Numbers[0], EtcdPort = _ports.Numbers[1], EtcdPeerPort = _ports.Numbers[2],
            KubeletPort = _ports.Numbers[3],
        };
        _host = new ClusterHost(_options, new NoNodes(), TimeProvider.System, TextWriter.Null);
    }

    public async ValueTask InitializeAsync()
    {
        await _host.StartAsync(None);
        _client = ClusterRequests.AsAdministrator(_layout, _options.SecurePort, TimeProvider.System);
    }

    public async ValueTask DisposeAsync()
    {
        _client.Dispose();
        await _host.DisposeAsync();
        _ports.Dispose();
        _folder.Delete(recursive: true);
    }

    [Fact]
    public async Task A_clock_that_is_set_back_before_all_backups_brings_a_new_one_at_once()
    {
        Assert.Equal(1, await LookAsync(Keeper(), TimeSpan.FromMinutes(10)));
        _clock.Jump(TimeSpan.FromDays(-2));
        await CreateAsync("late");
        await LookAsync(Keeper(), TimeSpan.FromSeconds(10));

        Assert.Equal("late", await RestoredAsync(ClusterBackup.Periodic(_layout.Backups, _clock.GetUtcNow()).Single().FullName, null));
    }

    [Fact]
    public async Task A_restore_reaches_any_moment_between_two_backups_also_across_a_restart()
    {
        BackupKeeper keeper = Keeper();
        await CreateAsync("early");
        await LookAsync(keeper, TimeSpan.FromMinutes(10));
        for (int i = 0; i < 12; i++)
        {
            await CreateAsync($"large-{i:00}", 400_000); // more than one record, and more than one transaction
        }

        await LookAsync(keeper, TimeSpan.FromSeconds(10));
        DateTimeOffset between = _clock.GetUtcNow();
        await _client.DeleteAsync(Resources.Secrets, new ObjectKey("default", "early"), DeleteOptions.None, None);
        await CreateAsync("late");
        await LookAsync(Keeper(), TimeSpan.FromSeconds(10));

        string backup = Assert.Single(BackupKeeper.List(_layout)).FullName;
        string large = string.Join(' ', Enumerable.Range(0, 12).Select(static i => $"large-{i:00}"));
        Assert.Equal("early", await RestoredAsync(backup, null));
        Assert.Equal($"early {large}", await RestoredAsync(backup, between));
        Assert.Equal($"{large} late", await RestoredAsync(backup, _clock.GetUtcNow()));
        await Assert.ThrowsAsync<InvalidDataException>(() => RestoredAsync(backup, between.AddMinutes(-1)));
        Assert.Empty(_said);
    }

    [Fact]
    public async Task A_new_backup_is_made_when_the_change_log_cannot_be_continued()
    {
        BackupKeeper keeper = Keeper();
        await LookAsync(keeper, TimeSpan.FromMinutes(9));
        Assert.Empty(BackupKeeper.List(_layout));
        Assert.Equal(1, await LookAsync(keeper, TimeSpan.FromMinutes(1)));
        Assert.Equal(1, await LookAsync(keeper, TimeSpan.FromMinutes(1)));

        await File.AppendAllTextAsync(_layout.PkiFile("encryption.yaml"), "# another key\n", None);
        Assert.Equal(2, await LookAsync(keeper, TimeSpan.FromMinutes(1)));

        await CreateAsync("first");
        await CreateAsync("second");
        StoreMembers members = new(_layout, _options.EtcdPort, TimeProvider.System);
        await using (EtcdClient store = new(members.Options([$"https://127.0.0.1:{_options.EtcdPort}"]), TimeProvider.System))
        {
            await store.CompactAsync((await members.OwnStatusAsync(None))!.Revision, None);
        }

        Assert.Equal(2, await LookAsync(keeper, TimeSpan.FromMinutes(1))); // the log bridges a compaction
        _layout.Record.Write(_layout.Record.Read() with { Store = 1 }); // but not another store's history
        Assert.Equal(3, await LookAsync(keeper, TimeSpan.FromMinutes(1)));
        Assert.Equal(3, await LookAsync(keeper, TimeSpan.FromMinutes(1)));

        string phrase = BackupPhrase.Ensure(_layout);
        Assert.Equal(BackupKeeper.List(_layout)[1].FullName,
            ClusterBackup.Choose(_layout.Backups, phrase, _clock.GetUtcNow().AddSeconds(-90)));
        Assert.Throws<InvalidDataException>(() => ClusterBackup.Choose(_layout.Backups, phrase, _clock.GetUtcNow().AddHours(-1)));
    }

    [Fact]
    public async Task A_damaged_newest_backup_is_not_skipped_silently()
    {
        BackupKeeper keeper = Keeper();
        await LookAsync(keeper, TimeSpan.FromDays(1));
        await LookAsync(keeper, TimeSpan.FromDays(1));
        IReadOnlyList<FileInfo> all = BackupKeeper.List(_layout);
        byte[] bytes = await File.ReadAllBytesAsync(all[0].FullName, None);
        bytes[100] ^= 1;
        await File.WriteAllBytesAsync(all[0].FullName, bytes, None);

        string phrase = BackupPhrase.Ensure(_layout);
        Assert.Throws<UpException>(() => ClusterBackup.Choose(_layout.Backups, phrase, _clock.GetUtcNow()));
        Assert.Equal(all[1].FullName, ClusterBackup.Choose(_layout.Backups, phrase, _clock.GetUtcNow(), _said.Add));
        Assert.StartsWith($"{all[0].Name} cannot be read", Assert.Single(_said));
    }

    [Fact]
    public async Task A_failed_backup_fails_each_round_until_one_is_saved()
    {
        BackupKeeper keeper = Keeper();
        await File.WriteAllTextAsync(_layout.Backups, "not a folder", None);
        await Assert.ThrowsAsync<UpException>(() => LookAsync(keeper, TimeSpan.FromMinutes(10)));
        File.Delete(_layout.Backups);
        await Assert.ThrowsAsync<UpException>(() => LookAsync(keeper, TimeSpan.FromMinutes(1)));
        Assert.Equal(1, await LookAsync(keeper, TimeSpan.FromMinutes(10)));
    }

    [Fact]
    public async Task A_week_is_kept_with_volumes_and_logs_stay_within_their_limit()
    {
        BackupKeeper keeper = new(_layout, "one", _options.EtcdPort, Say, _clock) { WithVolumes = true, LogBytesMax = 20_000 };
        Directory.CreateDirectory(_layout.Volumes);
        Directory.CreateDirectory(_layout.Backups);
        await File.WriteAllTextAsync(Path.Combine(_layout.Backups, "mine.backup"), "a user's file", None);
        for (int day = 0; day < 10; day++)
        {
            await CreateAsync($"day-{day}", 3000);
            await LookAsync(keeper, TimeSpan.FromDays(1));
        }

        IReadOnlyList<FileInfo> kept = BackupKeeper.List(_layout);
        Assert.Equal((9, "mine.backup"), (kept.Count, kept[0].Name));
        Assert.True(ClusterBackup.ReadHead(kept[1].FullName, BackupPhrase.Ensure(_layout)).Facts.HasVolumes);
        Assert.InRange(new DirectoryInfo(_layout.Backups).GetFiles("*.log").Sum(static f => f.Length), 10_000, 20_000);
        Assert.True(File.Exists(kept[2].FullName + BackupLog.Ending));
        Assert.Empty(_said);
    }

    [Fact]
    public async Task Beyond_their_size_limit_only_the_newest_two_backups_stay()
    {
        BackupKeeper keeper = new(_layout, "one", _options.EtcdPort, Say, _clock) { BytesMax = 1 };
        List<string> saved = [];
        for (int day = 0; day < 4; day++)
        {
            await LookAsync(keeper, TimeSpan.FromDays(1));
            saved.Insert(0, BackupKeeper.List(_layout)[0].Name);
        }

        Assert.Equal(saved[..2], BackupKeeper.List(_layout).Select(static f => f.Name));
    }

    [Fact]
    public async Task Only_this_clusters_backups_expire_also_after_a_new_phrase()
    {
        BackupKeeper keeper = Keeper();
        await LookAsync(keeper, TimeSpan.FromDays(1));
        string own = BackupKeeper.List(_layout)[0].FullName;
        string foreign = Path.Combine(_layout.Backups, ClusterBackup.NameAt(_clock.GetUtcNow().AddDays(-1)));
        await File.WriteAllBytesAsync(foreign, BackupCopiesTests.Sealed(RecoveryPhrase.New()), None);
        await File.WriteAllTextAsync(_layout.PkiFile(ClusterLayout.PhraseName), RecoveryPhrase.New(), None);
        for (int i = 0; i < 4; i++)
        {
            Assert.True(File.Exists(own));
            await LookAsync(keeper, TimeSpan.FromDays(10));
        }

        Assert.Equal((false, true), (File.Exists(own), File.Exists(foreign)));
    }

    [Fact]
    public async Task Saving_writes_nothing_unencrypted_and_touches_no_other_file()
    {
        string folder = _folder.CreateSubdirectory("target").FullName, file = Path.Combine(folder, "x");
        string[] others = [file + ".log", file + ".partial", file + ".store"];
        Array.ForEach(others, static f => File.WriteAllText(f, "a file of the user, which has a similar name"));
        await new ClusterBackup(_layout, _clock).SaveAsync(file, _options.EtcdPort, withVolumes: false, None);
        await Assert.ThrowsAsync<UpException>(
            () => new ClusterBackup(_layout, _clock).SaveAsync(others[2], _options.EtcdPort, false, None));

        Assert.Equal([file, .. others], Directory.GetFiles(folder).Order(StringComparer.Ordinal));
        Assert.All(others, static f => Assert.StartsWith("a file of the user", File.ReadAllText(f)));
        Assert.Equal("", await RestoredAsync(file, null));
    }

    [Fact]
    public async Task The_last_backup_of_a_former_phrase_stays_until_the_new_one_was_shown()
    {
        BackupKeeper keeper = Keeper();
        await LookAsync(keeper, TimeSpan.FromDays(1));
        string last = BackupKeeper.List(_layout)[0].FullName;
        File.Move(_layout.PkiFile(ClusterLayout.PhraseName), _layout.PkiFile(ClusterLayout.FormerPhrasesName));
        for (int i = 0; i < 5; i++)
        {
            await LookAsync(keeper, TimeSpan.FromDays(10));
        }

        Assert.True(File.Exists(last));
        await File.WriteAllTextAsync(_layout.PhraseShownFile, "", None);
        await LookAsync(keeper, TimeSpan.FromDays(10));
        Assert.False(File.Exists(last));
    }

    [Fact]
    public async Task A_change_of_keys_is_followed_by_one_backup_at_the_next_round()
    {
        BackupKeeper keeper = Keeper();
        Assert.Equal(1, await LookAsync(keeper, TimeSpan.FromMinutes(10)));
        await File.AppendAllTextAsync(_layout.PkiFile("sa.pub"), "\n", None);
        Assert.Equal(2, await LookAsync(keeper, BackupKeeper.RoundEvery));
        Assert.Equal(2, await LookAsync(keeper, BackupKeeper.RoundEvery));
    }

    [Fact]
    public async Task A_snapshot_that_breaks_off_is_repeated_within_a_minute()
    {
        await CreateAsync("large", 500_000);
        using TcpListener relay = new(IPAddress.Loopback, 0);
        relay.Start();
        using CancellationTokenSource ended = new();
        StrongBox<long> bytesMax = new(200_000);
        Task relaying = RelayToStoreAsync(relay, bytesMax, ended.Token);
        BackupKeeper keeper = new(_layout, "one", ((IPEndPoint)relay.LocalEndpoint).Port, Say, _clock);

        UpException fault = await Assert.ThrowsAsync<UpException>(() => LookAsync(keeper, TimeSpan.FromMinutes(10)));
        Assert.StartsWith("kapell backup save;", fault.NextStep, StringComparison.Ordinal);

        bytesMax.Value = long.MaxValue;
        Assert.Equal(1, await LookAsync(keeper, TimeSpan.FromMinutes(1)));
        await ended.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => relaying);
    }

    /// <summary>Relays each connection until the store has sent <paramref name="bytesMax"/> on it.</summary>
    private async Task RelayToStoreAsync(TcpListener listener, StrongBox<long> bytesMax, CancellationToken ended)
    {
        async Task RelayAsync(TcpClient accepted)
        {
            using TcpClient client = accepted, store = new("127.0.0.1", _options.EtcdPort);
            _ = client.GetStream().CopyToAsync(store.GetStream(), ended);
            byte[] buffer = new byte[4096];
            for (long sent = 0; sent < bytesMax.Value && await store.GetStream().ReadAsync(buffer, ended) is > 0 and int count;)
            {
                await client.GetStream().WriteAsync(buffer.AsMemory(0, count), ended);
                sent += count;
            }
        }

        while (true)
        {
            _ = RelayAsync(await listener.AcceptTcpClientAsync(ended));
        }
    }

    private BackupKeeper Keeper() => new(_layout, "one", _options.EtcdPort, Say, _clock);

    private void Say(string line)
    {
        _said.Add(line);
    }

    /// <summary>Advances the clock and runs one round of the keeper.</summary>
    /// <returns>The number of backups afterwards.</returns>
    private async Task<int> LookAsync(BackupKeeper keeper, TimeSpan after)
    {
        _clock.Jump(after);
        await keeper.ExtendLogAsync(None);
        await keeper.SaveIfDueAsync(None);
        return BackupKeeper.List(_layout).Count;
    }

    private async Task CreateAsync(string name, int bytes = 10) => await _client.CreateAsync(Resources.Secrets, "default", new JsonObject
    {
        ["apiVersion"] = "v1", ["kind"] = "Secret", ["metadata"] = new JsonObject { ["name"] = name },
        ["data"] = new JsonObject { ["a"] = Convert.ToBase64String(new byte[bytes]) },
    }, None);

    private async Task<string> RestoredAsync(string backup, DateTimeOffset? at)
    {
        await using AsideCluster aside = await AsideCluster.OpenAsync(Path.Combine(_folder.FullName, "b"), backup,
            BackupPhrase.Ensure(_layout), at, TimeProvider.System, None);
        return string.Join(' ', (await aside.Client.ListAsync(Resources.Secrets, "default", None)).Items.Select(static s => s.Name));
    }
}

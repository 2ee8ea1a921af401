using System.Formats.Tar;
using System.IO.Compression;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Tenants;
using Kapell.Kubelet.LocalPath;
using Kapell.Node.Named;
using Kapell.Storage;
using Kapell.Storage.Backups;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Sends volumes through backups and saved states. <c>KAPELL_SEED</c> and <c>KAPELL_COUNT</c> choose the trees.</summary>
public sealed class VolumeRoundTripTests : IAsyncDisposable
{
    private readonly LoopbackServer _server = new();
    private readonly TestFolder _folder = new();

    private static CancellationToken None => TestContext.Current.CancellationToken;

    private string Volumes => _server.Layout.Volumes;

    private string Restored => _folder.PathOf("restored");

    public async ValueTask DisposeAsync()
    {
        // .NET cannot delete a name that is not UTF-8.
        Array.ForEach([_folder.Path, Volumes, Path.Combine(_server.Layout.DataDir, "states")], FolderTree.Delete);
        await _server.DisposeAsync();
    }

    [Fact]
    public async Task Generated_trees_come_back_from_a_backup_a_repository_a_saved_state_and_a_fork()
    {
        static int Setting(string name, int usual) => int.TryParse(Environment.GetEnvironmentVariable(name), out int set) ? set : usual;
        await _server.StartAsync();
        string[] volumes = [.. Enumerable.Range(Setting("KAPELL_SEED", 1), Setting("KAPELL_COUNT", 2)).Select(static seed => $"{seed}")];
        Array.ForEach(volumes, seed => new GeneratedTree(int.Parse(seed)).Make(Path.Combine(Volumes, seed)));
        SavedStates states = new(new NamedCluster(_server.Layout, 0, ""), TimeProvider.System);
        Assert.Empty((await states.SaveAsync("one", _server.Options.EtcdPort, None)).LeftOut);
        string backup = await SaveAsync();

        Assert.Empty(Restore(backup, isTrial: true));
        Assert.Empty(Directory.GetFileSystemEntries(Restored));
        Assert.Empty(Restore(backup));
        string shared = Path.Combine(Directory.CreateDirectory(_server.Layout.Backups).FullName, "shared.backup");
        await new ClusterBackup(_server.Layout, TimeProvider.System) { SharesVolumes = true }
            .SaveAsync(shared, _server.Options.EtcdPort, withVolumes: true, None);
        Assert.Empty(Restore(shared, folder: _folder.PathOf("shared")));
        await StockRestic.CheckAsync(_server.Layout);
        await states.StageAsync("one", "one", "https://127.0.0.1:1", acceptsDamage: false, TextWriter.Null);
        await _server.StopAsync();
        string original = _folder.PathOf("original");
        Directory.Move(Volumes, original);
        new GeneratedTree(0).Make(Path.Combine(Volumes, volumes[0]));
        states.Commit();
        string fork = _folder.PathOf("fork");
        _folder.Write($"fork/{volumes[0]}/of-an-interrupted-copy", "");
        new VolumeCopy(TimeProvider.System, TextWriter.Null).Run(original, fork, mustBeWhole: true, None);

        foreach (string volume in volumes)
        {
            await GeneratedTree.AssertSameAsync(Path.Combine(original, volume), Path.Combine(Restored, volume));
            await GeneratedTree.AssertSameAsync(Path.Combine(original, volume), Path.Combine(Volumes, volume));
            await GeneratedTree.AssertSameAsync(Path.Combine(original, volume), _folder.PathOf("shared/" + volume));
            await GeneratedTree.AssertSameAsync(Path.Combine(original, volume), Path.Combine(fork, volume));
        }
    }

    [Fact]
    public async Task Damage_costs_only_the_volume_that_it_hits_and_no_file_is_overwritten()
    {
        await _server.StartAsync();
        byte[] rows = new byte[1_500_000]; // two chunks
        new Random(1).NextBytes(rows);
        foreach (string volume in (string[])["a", "b", "c", "d"])
        {
            await File.WriteAllBytesAsync(Path.Combine(Directory.CreateDirectory(Path.Combine(Volumes, volume)).FullName, "rows"), rows);
        }

        SavedStates states = new(new NamedCluster(_server.Layout, 0, ""), TimeProvider.System);
        await states.SaveAsync("one", _server.Options.EtcdPort, None);
        string backup = states.Get("one").FullName;
        byte[] saved = await File.ReadAllBytesAsync(backup, None);
        int d = saved.AsSpan().LastIndexOf(SealedFile.Magic), c = saved.AsSpan(0, d).LastIndexOf(SealedFile.Magic);
        saved[c - 1] ^= 1;
        await File.WriteAllBytesAsync(backup, saved[..^1], None);
        _folder.Write("restored/a/rows", "newer");

        Assert.Matches("^warning: the volume a had files.*\nthe volume b .* damaged\nthe volume d .* cut off\n$", Restore(backup));
        Assert.Equal(["a", "c"], Directory.GetDirectories(Restored, "?").Select(Path.GetFileName).Order());
        Assert.True(rows.SequenceEqual(File.ReadAllBytes(Path.Combine(Restored, "c/rows"))));
        Assert.Equal("newer", File.ReadAllText(Path.Combine(Directory.GetDirectories(Restored, ".replaced-*").Single(), "rows")));

        Task StageAsync(bool acceptsDamage) => states.StageAsync("one", "one", "https://127.0.0.1:1", acceptsDamage, TextWriter.Null);
        await Assert.ThrowsAsync<UpException>(() => StageAsync(acceptsDamage: false));
        await StageAsync(acceptsDamage: true);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Damage_is_told_from_a_folder_that_cannot_be_written(bool isDamaged)
    {
        _folder.Write("a/file", "text");
        using MemoryStream file = new();
        SealedFile.Write(file, "phrase").Dispose();
        using VolumeSections sections = new(file, "phrase");
        VolumeSection row = new("a", null);
        sections.WriteTable([row]);
        sections.WriteTable([row with { Offset = sections.Append(Kubelet.Trees.TreeWalker.Read(_folder.Path, "a"), None) }]);
        file.SetLength(file.Length - (isDamaged ? 1 : 0));

        VolumeRestore restore = new(isDamaged ? Restored : _folder.PathOf("a/file"), new VolumeProgress(TimeProvider.System, null));
        restore.Read(sections);
        Assert.Equal(["a"], restore.Failed);
        Assert.Equal(!isDamaged, restore.HasLocalFault);
    }

    [Fact]
    public void A_volume_that_breaks_off_leaves_nothing_in_the_backup()
    {
        _folder.Write("a/file", "text");
        using MemoryStream file = new();
        SealedFile.Write(file, "phrase").Dispose();
        long length = file.Length;
        using VolumeSections sections = new(file, "phrase");
        Assert.Throws<InvalidDataException>(() => sections.Append(Kubelet.Trees.TreeWalker.Read(_folder.Path, "a").Take(2), None));
        Assert.Equal(length, file.Length);
    }

    [Fact]
    public async Task A_backup_in_format_1_opens_despite_line_breaks_and_long_paths()
    {
        Directory.CreateDirectory(_server.Layout.Pki);
        await TestProcess.RunAsync("bash", "-ec", """
            mkdir -p "$0"/{a/deep,ab,empty}; cd "$0"; echo 1 >a/$'two\nlines'; ln -s $'x\ny' ab/$'한글\n'; seq 30000 >ab/rows
            cd a/deep; for i in {1..20}; do name=$(printf %0250d $i); mkdir $name; cd $name; done; echo 2 >file
            """, Volumes);
        string backup = _folder.PathOf("former.backup");
        using (FileStream file = File.Create(backup))
        using (TarWriter tar = new(new GZipStream(SealedFile.Write(file, BackupPhrase.Ensure(_server.Layout)), CompressionLevel.Fastest)))
        {
            foreach (string name in (string[])["about.json", "state.json", "store.db"])
            {
                MemoryStream content = new("""{"format":1,"volumes":true}"""u8.ToArray());
                tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, name) { DataStream = content });
            }

            Assert.Empty(new VolumeArchive(Volumes).Write(tar));
        }

        List<string> progress = [];
        FakeTimeProvider slow = new() { AutoAdvanceAmount = TimeSpan.FromSeconds(5) };
        VolumeRestore restore = new(Restored, new VolumeProgress(slow, progress.Add));
        ClusterBackup.Extract(backup, BackupPhrase.Ensure(_server.Layout), null, restore);

        const string Digest = """set -o pipefail; tar -C "$0" -c a ab empty --format=gnu --sort=name --mtime=@0 | cksum""";
        Assert.Equal(await TestProcess.RunAsync("bash", "-c", Digest, Volumes), await TestProcess.RunAsync("bash", "-c", Digest, Restored));
        Assert.Empty(restore.Faults);
        Assert.Equal(["a", "ab"], restore.Found.Order());
        Assert.Contains("restoring the volume ab: 2 files, 0 MiB so far", progress);
    }

    private async Task<string> SaveAsync()
    {
        string file = _folder.PathOf("all.backup");
        await new ClusterBackup(_server.Layout, TimeProvider.System).SaveAsync(file, _server.Options.EtcdPort, withVolumes: true, None);
        return file;
    }

    /// <returns>The warnings and faults.</returns>
    private string Restore(string backup, bool isTrial = false, string? folder = null)
    {
        VolumeRestore restore = new(folder ?? Restored, new VolumeProgress(TimeProvider.System, null)) { IsTrial = isTrial };
        ClusterBackup.Extract(backup, BackupPhrase.Ensure(_server.Layout), null, restore);
        using StringWriter said = new();
        restore.Report(said);
        return said.ToString();
    }
}

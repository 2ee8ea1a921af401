using System.Text;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Story.Answers;
using Kapell.Story.History;
using Kapell.Story.Watching;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;
using KubeResources = Kapell.Client.Resources;

namespace Kapell.Cluster.Tests.Story;

/// <summary>
/// Tests the history's files across restarts and upgrades: their cost, their gaps, and the values that they must not hold.
/// </summary>
public sealed class HistoryFilesTests : IDisposable
{
    private static readonly DateTimeOffset Start = new(2026, 12, 24, 0, 0, 0, TimeSpan.Zero);
    private static readonly WatchedResource Maps = new(KubeResources.ConfigMaps, "ConfigMap");
    private static readonly WatchedResource Secrets = new(KubeResources.Secrets, "Secret");
    private static readonly HistoryLimits Limits = HistoryLimits.Usual with { FileBytes = 20_000 };
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-history-");
    private readonly FakeTimeProvider _time = new(Start);
    private readonly Prng _random = new(1);
    private HistoryFolder _history = null!; // set by Restart
    private Recorder _recorder = null!;

    private long Bytes => HistoryFile.All(_folder.FullName).Sum(static f => f.Bytes);

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public void A_cluster_larger_than_a_file_is_copied_only_after_as_many_bytes_of_changes()
    {
        Restart();
        KubeObject[] objects = [.. Enumerable.Range(1, 100).Select(i => Noise($"m{i}", i))];
        Array.ForEach(objects, o => _recorder.AddListed(Maps, o, RecordKind.Present));
        _history.CompleteFile();
        long snapshot = Bytes;
        Assert.True(snapshot > 5 * Limits.FileBytes);
        Change(Noise("m1", 101));
        objects[0] = Noise("m1", 102);
        Change(objects[0]);
        _time.Advance(TimeSpan.FromDays(1));
        Assert.False(_history.IsSnapshotDue);

        Restart();
        Array.ForEach(objects, o => _recorder.AddListed(Maps, o, RecordKind.Added));
        _history.Flush(all: true);
        Assert.InRange(Bytes, snapshot, snapshot * 1.05);
        int revision = 102;
        while (!_history.IsSnapshotDue)
        {
            Change(Noise("m1", ++revision));
        }

        Assert.InRange(Bytes, 2 * snapshot, 2.1 * snapshot);
        _recorder.WriteSnapshot(CancellationToken.None);
        Assert.False(_history.IsSnapshotDue);
        _time.Advance(TimeSpan.FromDays(8));
        _history.DeleteOld();
        Assert.Single(HistoryFile.All(_folder.FullName));
        IReadOnlyList<StoryRecord> now = new Historian(_history).At(Scope.All, _time.GetUtcNow());
        Assert.Equal((100, revision), (now.Count, now.Max(static r => r.Revision)));
    }

    [Theory]
    [InlineData(365)]
    [InlineData(-2)]
    public void A_clock_that_was_wrong_deletes_and_hides_nothing(int daysAhead)
    {
        WrongClock clock = new(_time);
        HistoryFolder history = new(_folder.FullName, Limits, clock);
        void WriteSnapshot(int revision)
        {
            _time.Advance(TimeSpan.FromHours(1));
            history.BeginFile();
            history.Add(new StoryRecord
            {
                Kind = RecordKind.Present, Revision = revision, At = clock.GetUtcNow(), Place = new("", "configmaps", "shop", "a"),
                Document = "{}"u8.ToArray(),
            });
            history.CompleteFile();
        }

        WriteSnapshot(1);
        WriteSnapshot(2);
        clock.Offset = TimeSpan.FromDays(daysAhead);
        Assert.Equal(daysAhead < 0, history.IsSnapshotDue);
        WriteSnapshot(3);
        clock.Offset = TimeSpan.Zero;
        Assert.Equal(daysAhead > 0, history.IsSnapshotDue);
        WriteSnapshot(4);
        WriteSnapshot(5);

        Assert.All((int[])[1, 2, 4, 5],
            hour => Assert.Equal(hour, Assert.Single(new Historian(history).At(Scope.All, Start.AddHours(hour))).Revision));

        // The real time reaches that of the fast clock.
        _time.Advance(TimeSpan.FromDays(364));
        history.Add(new Historian(history).At(Scope.All, clock.GetUtcNow())[0] with { Revision = 6, At = clock.GetUtcNow() });
        history.Flush(all: true);
        _time.Advance(TimeSpan.FromDays(2));
        Assert.Equal(6, Assert.Single(new Historian(history).At(Scope.All, Start.AddDays(365.5))).Revision);
    }

    [Fact]
    public void Changes_during_a_gap_appear_at_its_end_and_a_crash_opens_it_at_the_last_sign_of_life()
    {
        Restart();
        foreach (string name in (string[])["gone", "changed", "replaced", "restored", "same"])
        {
            _recorder.AddListed(Maps, Object(name, 5, "\"k\":\"1\""), RecordKind.Present);
        }

        _history.CompleteFile();
        _time.Advance(TimeSpan.FromHours(1));
        _history.Flush(all: false);
        _time.Advance(TimeSpan.FromHours(1));
        Restart();
        KubeObject[] listed = [Object("changed", 9, "\"k\":\"2\""), Object("replaced", 8, "", uid: "new"), Object("restored", 2, ""),
            Object("same", 5, "\"k\":\"1\"")];
        Array.ForEach(listed, o => _recorder.AddListed(Maps, o, RecordKind.Added));
        _recorder.DeleteUnlisted(Maps.Resource.GroupResource, listed.ToDictionary(static o => o.Key, static o => o.Uid));
        Assert.Equal(["changed changed data.k 2", "created replaced", "changed restored data.k", "deleted gone"], Writes(Scope.All));
        Assert.Equal([9, 8, 2, 5], new Historian(_history).At(Scope.All, _time.GetUtcNow()).Select(static r => r.Revision));
        Assert.Equal([new Gap(Start.AddHours(1), Start.AddHours(2), Gap.Stopped)], Gaps());
        Restart();
        Assert.Equal([new Gap(Start.AddHours(1), Start.AddHours(2), Gap.Stopped)], Gaps());
    }

    [Fact]
    public void A_corrupt_block_is_reported_as_a_gap()
    {
        Restart();
        _history.CompleteFile();
        Change(Noise("m", 1));
        string file = HistoryFile.All(_folder.FullName)[0].Path;
        byte[] content = File.ReadAllBytes(file);
        content[^5] ^= 1;
        File.WriteAllBytes(file, content);
        Assert.Empty(Writes(Scope.All));
        Assert.Equal(Gap.Damaged, Assert.Single(Gaps()).Cause);
        Assert.Throws<HistoryWriteException>(() => _history.Flush(all: false));
    }

    [Fact]
    public void A_secret_says_which_key_changed_and_its_records_do_not_depend_on_the_values()
    {
        Restart();
        _history.CompleteFile();
        _time.Advance(TimeSpan.FromSeconds(1));
        _recorder.Add(Secrets, Object("s", 1, "\"user\":\"al\",\"password\":\"hunter1\",\"old\":\"x\"", note: "hunter1"), RecordKind.Added);
        Change(Object("s", 2, "\"user\":\"al\",\"password\":\"hunter2\",\"new\":\"x\"", note: "hunter1"), Secrets);
        Restart();
        _recorder.AddListed(Secrets, Object("s", 2, "\"user\":\"al\",\"password\":\"hunter2\",\"new\":\"x\"", note: "hunter1"),
            RecordKind.Added);
        Change(Object("s", 3, "\"user\":\"bo\",\"password\":\"hunter2\",\"new\":\"x\"", note: "hunter1"), Secrets);
        Restart();
        _recorder.AddListed(Secrets, Object("s", 4, "\"user\":\"bo\""), RecordKind.Added);
        Assert.Equal(
        [
            "created s", "changed s data.password (changed) data.old (removed) data.new (added)", "changed s data.user (changed)",
            "changed s metadata.annotations.kapp.k14s.io/original (may have changed) data.user (may have changed) "
                + "data.password (removed) data.new (removed)",
        ], Writes(Scope.All));
        StoryRecord second = _history.NewestBlocks(static _ => true).SelectMany(static b => b.Read(null, static r => r.Revision == 2))
            .Single();
        Assert.Equal("""
            {"hidden":{"metadata.annotations.kapp.k14s.io/original":1,"data.user":1,"data.password":2,"data.new":2},"apiVersion":"v1","kind":"Secret","metadata":{"name":"s","namespace":"shop","uid":"s","annotations":{}}}
            """, Encoding.UTF8.GetString(second.Document.Span));
    }

    /// <summary>The first release wrote the files: a rotation after six hours, a last write at 7:00 and a restart at 9:00.</summary>
    [Fact]
    public void Files_of_the_first_release_open_whole_and_their_secret_values_are_not_served()
    {
        foreach (string file in Directory.GetFiles(Path.Combine(AppContext.BaseDirectory, "Story", "Format1")))
        {
            File.Copy(file, Path.Combine(_folder.FullName, Path.GetFileName(file)));
        }

        _time.Advance(TimeSpan.FromHours(10));
        Restart();
        _recorder.AddListed(Secrets, Object("login", 4, "\"password\":\"hunter2\"", note: "hunter2"), RecordKind.Added);
        Change(Object("login", 6, "\"password\":\"hunter3\"", note: "hunter2"), Secrets);
        Assert.Equal(
        [
            "created login", "changed map data.k two", "changed login metadata.annotations.kapp.k14s.io/original (changed)",
            "changed map data.k three", "changed login data.password (changed)",
        ], Writes(Scope.All));
        Assert.Equal([new Gap(Start.AddHours(7), Start.AddHours(10), Gap.Undated)], Gaps());
        Assert.Equal(["configmaps", "secrets"], _history.Collections.Select(static c => c.Resource).Order());
        Assert.Contains("\"k\":\"two\"", Served(Scope.All), StringComparison.Ordinal);
        Assert.DoesNotContain("hunter", Served(Scope.All), StringComparison.Ordinal);

        Scope encrypted = Scope.All with { Access = new Access("al", false, [new Grant("", "configmaps", "shop", IsEncrypted: true)]) };
        Assert.Equal(["changed map data.k (changed)", "changed map data.k (changed)"], Writes(encrypted));
        Assert.Contains("\"history.kapell.io/not-recorded\":\"data.k\"", Served(encrypted), StringComparison.Ordinal);
        Assert.DoesNotContain("two", Served(encrypted), StringComparison.Ordinal);
    }

    [Fact]
    public void Many_gaps_are_reported_as_few_that_cover_them_all()
    {
        GapList gaps = new(_time);
        for (int i = 0; i < 3000; i++)
        {
            gaps.Add(new Gap(Start.AddMinutes(i / 5), Start.AddMinutes(i / 5).AddSeconds(5), Gap.Unlisted, $"kind{i % 5}"));
        }

        IReadOnlyList<Gap> reported = gaps.Between(Start, Start.AddDays(1), "", "");
        Assert.Equal((20, Start, Gap.Several), (reported.Count, reported[0].From, reported[0].Cause));
        Assert.Equal("kind0, kind1, kind2, ...", reported[^1].Resource);
        Assert.Empty(gaps.Between(Start.AddMinutes(599), Start.AddDays(1), "", "pods"));
    }

    private void Restart()
    {
        _history = new HistoryFolder(_folder.FullName, Limits, _time);
        _history.Load();
        _history.BeginFile();
        _recorder = new Recorder(_history, _time);
        _recorder.Resume();
        _history.Gaps.Close(static _ => true);
        _history.Flush(all: true);
    }

    private void Change(KubeObject value, WatchedResource? resource = null)
    {
        _time.Advance(TimeSpan.FromSeconds(1));
        _recorder.Add(resource ?? Maps, value, RecordKind.Modified);
        _history.Flush(all: true);
    }

    private IReadOnlyList<Gap> Gaps() => _history.Gaps.Between(Start, DateTimeOffset.MaxValue, "", "");

    private string Served(Scope scope) =>
        string.Concat(new Historian(_history).At(scope, Start.AddHours(1)).Select(static r => Encoding.UTF8.GetString(r.Document.Span)));

    private string[] Writes(Scope scope) =>
    [
        .. new Historian(_history).Writes(scope, Start, _time.GetUtcNow().AddSeconds(1), 100, isNet: false)
            .Select(static w => $"{w.Deed} {w.Name} {string.Join(' ', w.Changes.Select(static c => $"{c.Path} {c.To}"))}".Trim()),
    ];

    private KubeObject Noise(string name, int revision) =>
        Object(name, revision, $"\"k\":\"{string.Concat(Enumerable.Range(0, 200).Select(_ => $"{_random.NextUInt64():x}"))}\"");

    private static KubeObject Object(string name, int revision, string data, string note = "", string? uid = null) => new(
        Encoding.UTF8.GetBytes($$"""
            {"metadata":{"name":"{{name}}","namespace":"shop","uid":"{{uid ?? name}}","resourceVersion":"{{revision}}",
              "annotations":{"kapp.k14s.io/original":"{{note}}"} },"data":{ {{data}} } }
            """));
}

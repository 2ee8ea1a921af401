using System.Text;
using System.Text.Json;
using Kapell.Machinery;
using Kapell.Story.Answers;
using Kapell.Story.History;
using Kapell.Story.Watching;
using Microsoft.Extensions.Time.Testing;
using Xunit;
using KubeResources = Kapell.Client.Resources;

namespace Kapell.Cluster.Tests.Story;

public sealed class HistoryTests : IDisposable
{
    private static readonly WatchedResource Deployments = new(KubeResources.Deployments, "Deployment");
    private static readonly WatchedResource Secrets = new(KubeResources.Secrets, "Secret");
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-history-");
    private readonly FakeTimeProvider _time = new(new DateTimeOffset(2026, 12, 24, 10, 0, 0, TimeSpan.Zero));
    private readonly HistoryFolder _history;
    private readonly Recorder _recorder;

    public HistoryTests()
    {
        _history = new HistoryFolder(_folder.FullName, HistoryLimits.Usual, _time);
        _recorder = new Recorder(_history, _time);
        _history.BeginFile();
        _history.CompleteFile();
    }

    public void Dispose() => _folder.Delete(recursive: true);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_write_is_reported_with_its_author_and_the_changed_fields(bool isOnDisk)
    {
        DateTimeOffset begin = Later();
        Write(RecordKind.Added, 5, 2);
        Write(RecordKind.Modified, 6, 3);
        _history.Name(static revision => new Writer(revision == 6 ? "alice" : "bob", "kubectl", "", 1));
        if (isOnDisk)
        {
            _history.Flush(all: true);
        }

        IReadOnlyList<ObjectWrite> writes = new Historian(_history).Writes(Scope.All, begin, Later(), 10, isNet: false);
        Assert.Equal(["created by bob (kubectl)", "changed by alice (kubectl)"], writes.Select(static w => $"{w.Deed} by {w.Author}"));
        Assert.Equal([new FieldChange("spec.replicas", "2", "3")], writes[1].Changes);
    }

    [Fact]
    public void A_net_diff_omits_objects_that_were_created_and_deleted_in_between()
    {
        Write(RecordKind.Added, 5, 2);
        DateTimeOffset begin = Later();
        Write(RecordKind.Modified, 6, 9);
        Write(RecordKind.Modified, 7, 4);
        Write(RecordKind.Added, 8, 1, "passing");
        Write(RecordKind.Deleted, 9, 1, "passing");
        ObjectWrite write = Assert.Single(new Historian(_history).Writes(Scope.All, begin, Later(), 10, isNet: true));
        Assert.Equal([new FieldChange("spec.replicas", "2", "4")], write.Changes);
    }

    [Fact]
    public void A_past_state_can_be_read_after_newer_files_were_started()
    {
        Write(RecordKind.Added, 5, 2);
        Write(RecordKind.Added, 6, 1, "gone");
        DateTimeOffset moment = Later();
        Write(RecordKind.Deleted, 7, 1, "gone");
        Write(RecordKind.Modified, 8, 3);
        Later();
        _history.BeginFile();
        Write(RecordKind.Present, 8, 3);
        _history.CompleteFile();
        Historian historian = new(_history);
        Assert.Equal(["gone", "web"], historian.At(Scope.All, moment).Select(static r => r.Place.Name).Order());
        StoryRecord now = Assert.Single(historian.At(Scope.All, Later()));
        Assert.Contains("\"replicas\":3", Encoding.UTF8.GetString(now.Document.Span), StringComparison.Ordinal);
    }

    [Fact]
    public void A_heartbeat_is_not_recorded_as_a_change()
    {
        DateTimeOffset begin = Later();
        Write(RecordKind.Added, 5, 2);
        Write(RecordKind.Modified, 6, 2);
        Assert.Single(new Historian(_history).Writes(Scope.All, begin, Later(), 10, isNet: false));
    }

    [Fact]
    public void The_copy_of_a_secret_that_kubectl_apply_makes_is_not_kept()
    {
        _recorder.Add(Secrets, new KubeObject("""
            {"metadata":{"name":"s","namespace":"default","uid":"u","resourceVersion":"5","annotations":{"a":"b",
              "kubectl.kubernetes.io/last-applied-configuration":"{\"data\":{\"password\":\"aHVudGVyMg==\"}}"}}}
            """u8), RecordKind.Added);
        _history.Flush(all: true);
        StoryRecord kept = Assert.Single(new Historian(_history).At(Scope.All, Later()));
        Assert.DoesNotContain("aHVudGVyMg", Encoding.UTF8.GetString(kept.Document.Span), StringComparison.Ordinal);
    }

    [Fact]
    public void A_torn_file_is_read_up_to_its_last_whole_block()
    {
        Write(RecordKind.Added, 5, 2);
        _history.Flush(all: true);
        long whole = HistoryFile.All(_folder.FullName)[0].Bytes;
        Write(RecordKind.Modified, 6, 3);
        _history.Flush(all: true);
        string file = HistoryFile.All(_folder.FullName)[0].Path;
        using (FileStream torn = File.OpenWrite(file))
        {
            torn.SetLength(whole + ((torn.Length - whole) / 2));
        }

        Assert.Equal(5, Assert.Single(new Historian(_history).At(Scope.All, Later())).Revision);
    }

    [Fact]
    public void A_write_failure_opens_a_gap_and_is_reported_until_a_new_file_is_started()
    {
        string file = HistoryFile.All(_folder.FullName)[0].Path;
        File.Delete(file);
        Directory.CreateDirectory(file); // a directory cannot be opened for writing, even by root
        Write(RecordKind.Added, 5, 2);
        Assert.Throws<HistoryWriteException>(() => _history.Flush(all: true));
        Assert.Throws<HistoryWriteException>(() => _history.Flush(all: false));
        Assert.Equal(Gap.Disk, Assert.Single(_history.Gaps.Between(Later(), Later(), "", "")).Cause);
        Directory.Delete(file);
        _history.BeginFile();
        Write(RecordKind.Modified, 6, 3);
        _history.Flush(all: true);
        Assert.Equal(6, Assert.Single(new Historian(_history).At(Scope.All, Later())).Revision);
    }

    [Fact]
    public void Files_older_than_a_week_are_deleted()
    {
        Write(RecordKind.Added, 5, 2);
        for (int day = 0; day < 9; day++)
        {
            _time.Advance(TimeSpan.FromDays(1));
            _history.BeginFile();
            _history.CompleteFile();
        }

        Assert.Equal(TimeSpan.FromDays(8), _time.GetUtcNow() - HistoryFile.All(_folder.FullName)[0].Begin);
    }

    [Theory]
    [InlineData(true, "1")]
    [InlineData(false, "29")]
    public void The_newest_write_has_its_earlier_state_however_many_blocks_lie_between(bool isNet, string from)
    {
        Write(RecordKind.Added, 1, 1);
        _history.Flush(all: true);
        DateTimeOffset begin = Later();
        for (int revision = 2; revision <= 60; revision++)
        {
            Write(RecordKind.Modified, revision, revision, revision is < 30 or 60 ? "web" : "other");
            _history.Flush(all: true);
        }

        ObjectWrite write = Assert.Single(new Historian(_history).Writes(Scope.All, begin, Later(), 1, isNet));
        Assert.Equal([new FieldChange("spec.replicas", from, "60")], write.Changes);
    }

    [Fact]
    public void Objects_created_and_deleted_in_between_do_not_use_up_the_limit()
    {
        DateTimeOffset begin = Later();
        Write(RecordKind.Added, 1, 1);
        for (int i = 1; i <= 20; i++)
        {
            Write(RecordKind.Added, 2 * i, 1, $"job{i}");
            Write(RecordKind.Deleted, (2 * i) + 1, 1, $"job{i}");
        }

        Assert.Equal("web", Assert.Single(new Historian(_history).Writes(Scope.All, begin, Later(), 2, isNet: true)).Name);
    }

    [Fact]
    public void The_write_of_a_person_is_found_behind_those_of_controllers()
    {
        DateTimeOffset begin = Later();
        for (int revision = 1; revision <= 9; revision++)
        {
            Write(RecordKind.Modified, revision, revision);
            _history.Name(static r => new Writer(r == 3 ? "alice" : "system:controller", "kubectl", "", 1));
            _history.Flush(all: true);
        }

        ObjectWrite write = Assert.Single(new Historian(_history).Writes(Scope.All with { OnlyPeople = true }, begin, Later(), 1, false));
        Assert.Equal([new FieldChange("spec.replicas", "2", "3")], write.Changes);
    }

    [Fact]
    public void A_write_that_comes_just_before_a_flush_still_gets_its_writer()
    {
        DateTimeOffset begin = Later();
        Write(RecordKind.Added, 5, 2);
        _time.Advance(TimeSpan.FromMinutes(1));
        Write(RecordKind.Modified, 6, 3);
        _history.Flush(all: false);
        _history.Name(static _ => new Writer("alice", "kubectl", "", 1));
        Assert.Equal(["", "alice"], new Historian(_history).Writes(Scope.All, begin, Later(), 10, false).Select(static w => w.User));
    }

    [Fact]
    public void An_object_larger_than_the_usual_block_is_read_whole()
    {
        string text = new('x', 1_500_000);
        _recorder.Add(Deployments, new KubeObject(Encoding.UTF8.GetBytes($$"""{"metadata":{"name":"big"},"spec":"{{text}}"}""")),
            RecordKind.Added);
        _history.Flush(all: true);
        Assert.Equal(text, new KubeObject(Assert.Single(new Historian(_history).At(Scope.All, Later())).Document.Span).Root.Text("spec"));
    }

    [Fact]
    public void An_election_is_kept_also_without_a_new_revision()
    {
        void Look(string leader, int term) => _recorder.Add(StoreWatcher.Resource, StoreWatcher.StateOf(
            [.. "abc".Select(name => JsonElement.Parse(
                $$"""{"name":"{{name}}","answers":true,"leader":"{{leader}}","term":{{term}},"revision":7}"""))]), RecordKind.Modified);
        Look("a", 2);
        DateTimeOffset begin = Later();
        Look("a", 2);
        Look("b", 3);
        _history.Name(static _ => new Writer("alice", "kubectl", "", 1));
        ObjectWrite write = Assert.Single(new Historian(_history).Writes(Scope.All, begin, Later(), 10, isNet: false));
        Assert.Equal([new FieldChange("leader", "a", "b"), new FieldChange("term", "2", "3")], write.Changes);
        Assert.Equal("store", write.Author);
    }

    [Fact]
    public void Taints_with_one_key_are_told_apart_by_their_effect() => Assert.Equal(
        ["taints[k:NoExecute].key", "taints[k:NoExecute].effect"],
        FieldChange.Between(JsonElement.Parse("""{"taints":[{"key":"k","effect":"NoSchedule"}]}"""),
            JsonElement.Parse("""{"taints":[{"key":"k","effect":"NoSchedule"},{"key":"k","effect":"NoExecute"}]}"""))
            .Select(static c => c.Path));

    [Fact]
    public void A_net_diff_names_the_creator_or_the_author_of_a_change_outside_the_status()
    {
        void Node(RecordKind kind, int revision, int spec, int status) => _recorder.Add(new(KubeResources.Nodes, "Node"), new KubeObject(
            Encoding.UTF8.GetBytes($$"""
                {"metadata":{"name":"n","uid":"n","resourceVersion":"{{revision}}"},"spec":{"a":{{spec}} },"status":{"a":{{status}} } }
                """)), kind);
        DateTimeOffset beforeIt = Later();
        Node(RecordKind.Added, 1, 1, 1);
        DateTimeOffset afterIt = Later();
        Node(RecordKind.Modified, 2, 2, 1);
        Node(RecordKind.Modified, 3, 2, 2);
        Assert.Equal(1, Assert.Single(new Historian(_history).Writes(Scope.All, beforeIt, Later(), 10, isNet: true)).Revision);
        Assert.Equal(2, Assert.Single(new Historian(_history).Writes(Scope.All, afterIt, Later(), 10, isNet: true)).Revision);
    }

    private DateTimeOffset Later()
    {
        DateTimeOffset now = _time.GetUtcNow();
        _time.Advance(TimeSpan.FromSeconds(2));
        return now;
    }

    private void Write(RecordKind kind, long revision, int replicas, string name = "web") => _recorder.Add(Deployments, new KubeObject(
        Encoding.UTF8.GetBytes($$"""
            {"metadata":{"name":"{{name}}","namespace":"default","uid":"{{name}}","resourceVersion":"{{revision}}","generation":{{revision}},
              "managedFields":[{"manager":"m","time":"2026-12-24T10:00:0{{revision}}Z"}]},"spec":{"replicas":{{replicas}} } }
            """)), kind);
}

using Kapell.Cluster.Restic;
using Kapell.Kubelet.Trees;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Keeps a repository as a kill at each step of its writer would leave it. restic judges each state.</summary>
public sealed class RepositoryKillTests : IDisposable
{
    private const string Password = "password";
    private readonly TestFolder _folder = new();
    private readonly Random _random = new(1);

    private static CancellationToken None => TestContext.Current.CancellationToken;

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task A_kill_at_any_step_of_a_backup_or_prune_leaves_a_whole_repository_in_which_the_next_one_works()
    {
        Programs.Require("restic");
        string repository = _folder.PathOf("repository");
        List<string> states = [];
        void KeepState()
        {
            states.Add(_folder.PathOf($"state-{states.Count}"));
            TestProcess.RunAsync("cp", "-a", repository, states[^1]).GetAwaiter().GetResult();
        }

        Write("photo", "table", "gone");
        BackUpAndPrune(repository, stepped: null);
        File.Delete(_folder.PathOf("volumes/a/gone"));
        Write("table");
        BackUpAndPrune(repository, KeepState);

        Assert.InRange(states.Count, 12, 40);
        foreach (string state in states)
        {
            await ResticAsync(state, "check", "--read-data");
            await ResticAsync(state, "restore", "latest", "--target", state + "-killed");
            await TestProcess.RunAsync("cmp", _folder.PathOf("volumes/a/photo"), state + "-killed/a/photo");

            BackUpAndPrune(state, stepped: null);
            await ResticAsync(state, "check", "--read-data");
            await ResticAsync(state, "restore", "latest", "--target", state + "-next");
            await TestProcess.RunAsync("diff", "-r", _folder.PathOf("volumes/a"), state + "-next/a");
        }
    }

    private static Task<string> ResticAsync(string repository, params string[] arguments) =>
        TestProcess.RunAsync("env", [$"RESTIC_PASSWORD={Password}", "restic", "--no-cache", "--repo", repository, .. arguments]);

    private void Write(params string[] names)
    {
        foreach (string name in names)
        {
            byte[] content = new byte[300_000];
            _random.NextBytes(content);
            File.WriteAllBytes(Path.Combine(Directory.CreateDirectory(_folder.PathOf("volumes/a")).FullName, name), content);
        }
    }

    /// <summary>Takes a snapshot, and keeps only that one.</summary>
    private void BackUpAndPrune(string repository, Action? stepped)
    {
        using RepositoryWriter writer = new(repository, Password, DateTimeOffset.UtcNow, stepped);
        List<Snapshot> earlier = writer.ReadSnapshots();
        BlobId tree;
        using (SnapshotWriter copy = writer.BeginCopy([.. earlier.Select(static snapshot => snapshot.Tree)], None))
        {
            tree = copy.Write(TreeWalker.Read(_folder.PathOf("volumes"), "a").Prepend(new VolumePart("a")))["a"];
        }

        writer.AddSnapshot(tree, "/a", "one", [], DateTimeOffset.UtcNow);
        earlier.ForEach(writer.Forget);
        writer.Prune([tree], None);
    }
}

using System.Collections.Concurrent;
using System.Security.Cryptography;
using Kapell.Cluster.DataFolder;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class DutiesTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-duties-");
    private readonly FakeTimeProvider _time = new();

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task A_fault_shows_and_clears_though_its_file_and_its_event_fail_at_first()
    {
        ClusterLayout layout = new(_folder.FullName);
        Directory.CreateDirectory(layout.FaultsFile); // cannot be replaced, as on a full disk
        ConcurrentQueue<string> said = new();
        bool isBroken = true;
        await using Duties duties = new(layout, "node", _time, said.Enqueue, static (_, _) => throw new CryptographicException());
        duties.Start(new Duty("backup", "BackupFailed", TimeSpan.FromSeconds(10),
            _ => Volatile.Read(ref isBroken) ? Task.FromException(new UpException("no room", "make some")) : Task.CompletedTask));

        await UntilAsync(() => said.Any(static line => line.StartsWith("backup: no room", StringComparison.Ordinal)));
        Directory.Delete(layout.FaultsFile);
        await UntilAsync(() => Duties.FaultsOf(layout).ContainsKey("backup"));
        Volatile.Write(ref isBroken, false);
        await UntilAsync(() => Duties.FaultsOf(layout).Count == 0);
        Assert.Equal("backup: works again", said.Last());
    }

    [Fact]
    public async Task A_stalled_round_shows_until_it_ends()
    {
        ClusterLayout layout = new(_folder.FullName);
        TaskCompletionSource answer = new();
        await using Duties duties = new(layout, "node", _time, static _ => { }, static (_, _) => Task.CompletedTask);
        duties.Start(new Duty("apply", "ManifestNotApplied", TimeSpan.FromSeconds(10), stopping => answer.Task.WaitAsync(stopping)));

        await UntilAsync(() => Duties.FaultsOf(layout).ContainsKey("apply"));
        Assert.StartsWith("stalled", Duties.FaultsOf(layout)["apply"].Why, StringComparison.Ordinal);
        answer.SetResult();
        await UntilAsync(() => Duties.FaultsOf(layout).Count == 0);
    }

    private Task UntilAsync(Func<bool> holds) =>
        Wait.AdvancingAsync(() => _time.Advance(TimeSpan.FromSeconds(10)), () => Task.FromResult(holds()), paceMilliseconds: 10);
}

using Kapell.Cluster.DataFolder;
using Kapell.TestKit;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class ComponentSupervisorTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-parts-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task A_component_that_ends_at_once_fails_the_start_and_one_that_may_have_lost_its_lease_is_restarted()
    {
        FakeTimeProvider time = new();
        ClusterLayout layout = new(_folder.FullName);
        Directory.CreateDirectory(layout.Logs);
        await using ComponentSupervisor parts = new(layout, LogLevel.Information, time, TextWriter.Null);
        int starts = 0;
        TaskCompletionSource again = new();
        parts.Start("scheduler", async (_, _, _, _, _, stopping) =>
        {
            if (++starts > 1)
            {
                again.SetResult();
                await Task.Delay(Timeout.Infinite, stopping);
            }

            return 1;
        }, static () => [], startsAgain: true);
        await Wait.UntilAsync(() => Record.Exception(parts.ThrowIfEnded) is not null);

        Assert.StartsWith("scheduler ended", Assert.Throws<UpException>(parts.ThrowIfEnded).Why, StringComparison.Ordinal);
        time.Advance(TimeSpan.FromSeconds(11));
        parts.ThrowIfEnded();
        await again.Task.WaitAsync(TimeSpan.FromMinutes(1), TestContext.Current.CancellationToken);
    }
}

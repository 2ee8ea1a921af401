using Kapell.Cluster.DataFolder;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class ComponentSupervisorTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-parts-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task A_component_that_ends_at_once_fails_the_start_and_one_that_may_have_lost_its_lease_does_not()
    {
        FakeTimeProvider time = new();
        ClusterLayout layout = new(_folder.FullName);
        Directory.CreateDirectory(layout.Logs);
        await using ComponentSupervisor parts = new(layout, LogLevel.Information, time, TextWriter.Null);
        parts.Start("scheduler", static (_, _, _, _, _, _) => Task.FromResult(1), static () => [], startsAgain: true);
        while (Record.Exception(parts.ThrowIfEnded) is null)
        {
            await Task.Delay(10, TestContext.Current.CancellationToken);
        }

        Assert.StartsWith("scheduler ended", Assert.Throws<UpException>(parts.ThrowIfEnded).Why, StringComparison.Ordinal);
        time.Advance(TimeSpan.FromSeconds(11));
        Assert.Null(Record.Exception(parts.ThrowIfEnded));
    }
}

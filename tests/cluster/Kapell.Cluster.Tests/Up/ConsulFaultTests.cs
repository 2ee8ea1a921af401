using Kapell.Cluster.DataFolder;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class ConsulFaultTests
{
    [Fact]
    public async Task A_Consul_that_cannot_start_ends_its_first_start_but_no_later_one()
    {
        using TestFolder folder = new();
        ClusterLayout layout = new(folder.Path);
        string settings = Path.Combine(folder.Path, "consul.hcl");
        File.WriteAllText(settings, "bind_addr = \"no address\"\n");
        ConsulServer consul = new(layout, TimeProvider.System, static _ => { });
        using CancellationTokenSource stop = new();
        Task<int> Run() => consul.RunAsync(["agent", "-server", $"-data-dir={layout.Consul}", $"-config-file={settings}"],
            TimeProvider.System, seed: 1, NullLoggerFactory.Instance, TextWriter.Null, stop.Token);

        Assert.Equal(1, await Run());

        Directory.CreateDirectory(Path.Combine(layout.Consul, "store"));
        Task<int> later = Run();
        await Wait.UntilAsync(() => Record.Exception(consul.Check) is UpException fault
            && fault.Why.Contains("Kubernetes goes on", StringComparison.Ordinal)
            && fault.NextStep.Contains("consul.d", StringComparison.Ordinal));
        Assert.False(later.IsCompleted);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => later);
    }
}

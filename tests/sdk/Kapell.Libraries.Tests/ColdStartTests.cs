using Kapell.Testing;
using Xunit;

namespace Kapell.Libraries.Tests;

public sealed class ColdStartTests
{
    private static readonly int Clusters = int.Parse(Environment.GetEnvironmentVariable("KAPELL_COLD_CLUSTERS") ?? "2");

    /// <summary>tests/system/cold-clusters runs this test with twelve clusters in a new process, where no code is compiled yet.</summary>
    [Fact]
    public Task Clusters_start_in_parallel() => Task.WhenAll(Enumerable.Range(0, Clusters).Select(static async _ =>
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        Assert.StartsWith("test-", await cluster.CreateNamespaceAsync());
    }));
}

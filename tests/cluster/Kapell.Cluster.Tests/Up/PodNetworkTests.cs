using Kapell.Cli.Up;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Runtime;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class PodNetworkTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-ranges-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task Clusters_that_start_together_choose_different_ranges()
    {
        string[] chosen = await Task.WhenAll(Enumerable.Range(0, 4).Select(i => ChooseAsync("c" + i)));
        Assert.Equal(4, chosen.Distinct().Count());
    }

    [Fact]
    public async Task A_cluster_keeps_its_range_and_a_deleted_cluster_releases_it()
    {
        string first = await ChooseAsync("a");
        string second = await ChooseAsync("b");
        Assert.NotEqual(first, second);
        Assert.Equal(first, await ChooseAsync("a"));
        Directory.Delete(Path.Combine(_folder.FullName, "a"), recursive: true);
        Assert.Equal(first, await ChooseAsync("c"));
    }

    [Fact]
    public async Task The_twelfth_folder_shares_the_range_of_a_stopped_cluster()
    {
        string first = await ChooseAsync("a");
        using InstanceLock running = InstanceLock.Take(Layout("a"));
        for (int i = 0; i < 30; i++)
        {
            Assert.NotEqual(first, await ChooseAsync("c" + i));
        }
    }

    [Fact]
    public async Task A_range_of_a_running_cluster_cannot_be_asked_for()
    {
        string first = await ChooseAsync("a");
        using InstanceLock running = InstanceLock.Take(Layout("a"));
        UpException e = await Assert.ThrowsAsync<UpException>(() => ChooseAsync("b", first));
        Assert.Contains($"belongs to the cluster in {Layout("a").DataDir}, which runs", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_cluster_in_another_network_namespace_may_have_the_same_range()
    {
        string first = await ChooseAsync("a");
        using InstanceLock running = InstanceLock.Take(Layout("a"));
        Assert.Equal(first, await ChooseAsync("b", first, sharesNetwork: static process => process != Environment.ProcessId));
    }

    private ClusterLayout Layout(string name) => new(Path.Combine(_folder.FullName, name));

    private Task<string> ChooseAsync(string name, string wanted = "", Func<int, bool>? sharesNetwork = null) =>
        new PodNetwork(Layout(name), new PodCidrFiles(Path.Combine(_folder.FullName, "book")), sharesNetwork ?? NodeIdentity.SharesNetwork,
            TimeProvider.System).ChooseAsync(wanted, TestContext.Current.CancellationToken);
}

using System.Text.Json.Nodes;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Tests that a machine's pods use the pod CIDR of its Node object, even if the node had another name before.</summary>
public sealed class NodeRangeTests : IDisposable
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-range-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task A_node_with_another_name_gets_a_range_of_its_own()
    {
        Assert.Equal(["start 10.200.0.0/24"], await StartAsync("one"));
        Assert.Equal(["start 10.200.0.0/24", "move 10.200.1.0/24"], await StartAsync("two"));
        Assert.Equal(["start 10.200.1.0/24"], await StartAsync("two"));
        Assert.Equal(["start 10.200.1.0/24", "move 10.200.0.0/24"], await StartAsync("one"));
    }

    /// <summary>Starts and stops the cluster in the test's data folder with this node name.</summary>
    private async Task<IReadOnlyList<string>> StartAsync(string node)
    {
        using Ports ports = new(4);
        ClusterLayout layout = new(_folder.FullName);
        ClusterOptions options = new()
        {
            DataDir = layout.DataDir, NodeName = node, BindAddress = "127.0.0.1", Durable = false, ReadyTimeout = TimeSpan.FromMinutes(1),
            Disabled = ClusterOptions.Parts,
            SecurePort = ports.Numbers[0], EtcdPort = ports.Numbers[1], EtcdPeerPort = ports.Numbers[2], KubeletPort = ports.Numbers[3],
        };
        BridgedNodes nodes = new(options, TimeProvider.System);
        await using ClusterHost host = new(options, nodes, TimeProvider.System, TextWriter.Null);
        await host.StartAsync(None);
        using ClusterClient client = new(layout, "ca", "super-admin", options.SecurePort);
        JsonNode? found = await client.TryReadAsync("/api/v1/nodes/" + node, None);
        Assert.Equal(nodes.Calls[^1].Split(' ')[1], (string?)found?["spec"]?["podCIDR"]);
        return nodes.Calls;
    }
}

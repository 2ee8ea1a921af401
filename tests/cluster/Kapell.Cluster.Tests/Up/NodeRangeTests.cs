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

    [Fact]
    public Task Servers_that_join_at_once_get_different_ranges() => StartAsync("one", async client =>
    {
        string[] ranges = await Task.WhenAll(Enumerable.Range(0, 8).Select(i =>
        {
            ClusterLayout layout = new(_folder.CreateSubdirectory($"server{i}").FullName);
            Directory.CreateDirectory(Path.GetDirectoryName(layout.PodRangeFile) ?? layout.DataDir);
            return NodeRange.TakeAsync(client, layout, $"server{i}", (null, "10.200.0.0/16"),
                new Polling(TimeProvider.System, TimeSpan.FromMinutes(1)), None);
        }));

        Assert.Equal(Enumerable.Range(1, 8).Select(static i => $"10.200.{i}.0/24"), ranges.Order(StringComparer.Ordinal));
    });

    [Fact]
    public void The_younger_of_two_nodes_with_one_range_is_reported()
    {
        static JsonObject Node(string name, int year, string range) => new()
        {
            ["metadata"] = new JsonObject { ["name"] = name, ["creationTimestamp"] = $"{year}-01-01T00:00:00Z" },
            ["spec"] = new JsonObject { ["podCIDR"] = range },
        };

        string conflict = Assert.Single(NodeRange.Conflicts([Node("a", 2026, "10.0.1.0/24"), Node("b", 2025, "10.0.1.0/24"),
            Node("c", 2025, "10.0.2.0/24"), Node("d", 2025, ""), Node("e", 2025, "")]));
        Assert.StartsWith("a has the pod CIDR 10.0.1.0/24 of b,", conflict, StringComparison.Ordinal);
    }

    /// <summary>Starts and stops the cluster in the test's data folder with this node name.</summary>
    private async Task<IReadOnlyList<string>> StartAsync(string node, Func<ClusterClient, Task>? meanwhile = null)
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
        await (meanwhile?.Invoke(client) ?? Task.CompletedTask);
        return nodes.Calls;
    }
}

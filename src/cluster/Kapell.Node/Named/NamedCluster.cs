using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Node.Named;

/// <summary>A cluster that <c>up --name</c> has created, with the ports and addresses that are reserved for it.</summary>
/// <param name="FirstPort">The first of <see cref="PortCount"/> ports.</param>
/// <param name="Block">The first two numbers of a /16, such as <c>10.160</c>, which holds the ranges of pods, services and nodes.</param>
internal sealed record NamedCluster(ClusterLayout Layout, int FirstPort, string Block)
{
    public const int PortCount = 10;

    public string Name => Path.GetFileName(Layout.DataDir);

    /// <summary>The loopback ports that lead to the node's ports 80 and 443.</summary>
    public (int Http, int Https) WebPorts => (FirstPort, FirstPort + 1);

    /// <summary>The ports by their flags. The one after the API server's is left for its balancer.</summary>
    public IEnumerable<(string Flag, int Port)> Ports =>
    [
        ("registry-port", FirstPort + 2), ("secure-port", FirstPort + 3), ("etcd-port", FirstPort + 5), ("etcd-peer-port", FirstPort + 6),
        ("kubelet-port", FirstPort + 7), ("hosting-port", FirstPort + 8),
    ];

    public string Ipv6Block => "fd00:" + Block.Replace('.', ':');

    public static string ContextOf(string name) => "kapell-" + name;

    /// <summary>The context of any cluster. One without a name is called after the hash of its folder.</summary>
    public static string ContextOf(ClusterLayout layout) =>
        ContextOf(In(layout)?.Name ?? (layout.DataDir == ClusterLayout.DefaultDataDir ? "default" : layout.Id));

    /// <summary>The flag by which a user names a folder's cluster.</summary>
    public static string FlagOf(ClusterLayout layout) =>
        In(layout) is { } named && (layout.IsInNode || ClusterCatalog.FindVisible(named.Name)?.Layout.DataDir == layout.DataDir)
            ? $"--name {named.Name}" : $"--data-dir {ShellText.Quote(layout.DataDir)}";

    /// <summary>Reads the record in a folder. The record names its folder, so a copy or a link does not count as the cluster.</summary>
    /// <returns>Null if the folder is not that of a named cluster.</returns>
    /// <exception cref="UpException">The record is damaged.</exception>
    public static NamedCluster? In(ClusterLayout layout)
    {
        try
        {
            if (!File.Exists(layout.NameFile) || new DirectoryInfo(layout.DataDir).LinkTarget is not null)
            {
                return null;
            }

            JsonElement record = JsonElement.Parse(File.ReadAllBytes(layout.NameFile));
            return record.Text("folder") == layout.DataDir ? new(layout, (int)record.Long("firstPort"), record.Text("block")) : null;
        }
        catch (IOException e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return null; // another command has just deleted the cluster
        }
        catch (JsonException e)
        {
            throw new UpException($"{layout.NameFile} cannot be read: {e.Message}",
                $"delete that file, restart this machine to end the cluster's nodes, and remove {layout.DataDir}");
        }
    }

    /// <summary>The name of a node as kind forms it. Number 0 is the server.</summary>
    public string NodeName(int number) => number switch
    {
        0 => Name + "-control-plane",
        1 => Name + "-worker",
        _ => $"{Name}-worker{number}",
    };

    /// <param name="like">A <see cref="DualStack"/> list with the wanted families.</param>
    public string PodRanges(string like) => PerFamily(like, ".0.0/17", "::/56");

    public string ServiceRanges(string like) => PerFamily(like, ".128.0/18", ":100::/112");

    public string NodeRanges(string like) => PerFamily(like, ".255.0/24", ":200::/64");

    public string NodeAddresses(string like, int number) => DualStack.Map(NodeRanges(like), range => Cidr.Address(range, (uint)number + 1));

    /// <summary>The name and the primary address of a node.</summary>
    public (string Name, IPAddress Address) Node(string like, int number) =>
        (NodeName(number), IPAddress.Parse(DualStack.Primary(NodeAddresses(like, number))));

    public void WriteRecord(string file) => DurableFile.WriteText(file,
        new JsonObject { ["folder"] = Layout.DataDir, ["firstPort"] = FirstPort, ["block"] = Block }.ToJsonString(), DurableFile.Public);

    private string PerFamily(string like, string ipv4, string ipv6) =>
        DualStack.Map(like, item => DualStack.HasIpv6(item) ? Ipv6Block + ipv6 : Block + ipv4);
}

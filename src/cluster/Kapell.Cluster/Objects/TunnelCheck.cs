using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Finds the nodes that this machine reaches, and whose pods it does not: a firewall then drops the tunnel's packets.</summary>
/// <param name="answers">True if an address accepts or refuses a connection, and false if it is silent.</param>
internal sealed class TunnelCheck(Func<IPEndPoint, Task<bool>> answers)
{
    private const int NodesMax = 100, PodsMax = 3, DiscardPort = 9;

    public static async Task<bool> AnswersAsync(IPEndPoint target, TimeSpan within, TimeProvider time)
    {
        using Socket socket = new(target.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        using CancellationTokenSource limit = new(within, time);
        try
        {
            await socket.ConnectAsync(target, limit.Token);
            return true;
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            return e is SocketException { SocketErrorCode: SocketError.ConnectionRefused };
        }
    }

    public static bool IsBehindTunnel(KubeObject pod) => pod.IsReady() && !pod.Spec.Bool("hostNetwork");

    /// <param name="nodes">The other nodes.</param>
    public async Task<ProblemException[]> FindAsync(IEnumerable<KubeObject> nodes, IEnumerable<KubeObject> pods)
    {
        ILookup<string, KubeObject> running = pods.Where(IsBehindTunnel).ToLookup(static pod => pod.Spec.Text("nodeName"));
        KubeObject[] used = [.. nodes.Where(static node => node.IsReady() && !node.Labels.ContainsKey("kapell.io/simulated"))
            .Where(node => running.Contains(node.Name)).Take(NodesMax)];
        bool[] isCutOff = await Task.WhenAll(used.Select(node => IsCutOffAsync(node, running[node.Name])));
        return [.. used.Where((_, i) => isCutOff[i]).Select(static node => new ProblemException(
            $"{node.Name} answers, but its pods cannot be reached from here",
            "open UDP port 8472 between the nodes; kapell status on each names its own firewall's rules"))];
    }

    /// <summary>True if neither a node's bridge nor the first of these pods answer.</summary>
    public async Task<bool> IsSilentAsync(KubeObject node, IEnumerable<KubeObject> pods)
    {
        if (!IPNetwork.TryParse(node.Spec.Text("podCIDR"), out _))
        {
            return false;
        }

        // A network policy may silence the pods, and a firewall the bridge. One answer shows that the tunnel works.
        string[] inside = [Cidr.Address(node.Spec.Text("podCIDR"), 1), .. pods.Take(PodsMax).Select(static p => p.Status.Text("podIP"))];
        List<Task<bool>> asked = [.. inside.Where(static address => IPAddress.TryParse(address, out _))
            .Select(address => answers(new IPEndPoint(IPAddress.Parse(address), DiscardPort)))];
        await foreach (Task<bool> answer in Task.WhenEach(asked))
        {
            if (await answer)
            {
                return false;
            }
        }

        return true;
    }

    private async Task<bool> IsCutOffAsync(KubeObject node, IEnumerable<KubeObject> pods)
    {
        string own = node.Status.Items("addresses").FirstOrDefault(static a => a.Text("type") == "InternalIP").Text("address");
        int kubelet = (int)node.Status.Get("daemonEndpoints").Get("kubeletEndpoint").Long("Port");
        return IPAddress.TryParse(own, out IPAddress? machine) && kubelet is > 0 and <= IPEndPoint.MaxPort
            && await IsSilentAsync(node, pods) && await answers(new IPEndPoint(machine, kubelet));
    }
}

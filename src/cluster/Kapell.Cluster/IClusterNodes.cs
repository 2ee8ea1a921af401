using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster;

/// <summary>The runtime below the cluster's nodes: this machine's containerd and network, or a simulation.</summary>
internal interface IClusterNodes : IAsyncDisposable
{
    /// <summary>The nodes that run in this process, possibly none. The first has the name and the kubelet port of the options.</summary>
    IReadOnlyList<LocalNode> LocalNodes { get; }

    /// <summary>The port of the local image registry; 0 without one.</summary>
    int MirrorPort { get; }

    /// <summary>Null if visitors are served in this process, as in a test.</summary>
    TrafficProcesses? Traffic => null;

    /// <summary>How to install kubectl; null if the machine has it.</summary>
    string? KubectlHint => null;

    /// <summary>Chooses the cluster CIDR. An empty <paramref name="wanted"/> leaves the choice to the implementation.</summary>
    Task<string> ChoosePodNetworkAsync(string wanted, CancellationToken stopping);

    /// <summary>The IP addresses of the nodes, one for each family of the pod CIDRs.</summary>
    string Address(string podRange);

    /// <summary>The source address that a worker node uses to reach a server.</summary>
    string AddressTowards(Uri server) => HostFacts.AddressTowards(server);

    /// <summary>The first node's address in the pod network; null if pods have no network, and so need no service proxy or DNS.</summary>
    string? Gateway(string podRange);

    /// <summary>Starts what the kubelets depend on: the container runtime and the image registry.</summary>
    /// <returns>A status text for the start's output.</returns>
    Task<string> StartAsync(string podRange, CancellationToken stopping);

    /// <summary>
    /// Switches the node to another pod CIDR, after <see cref="StartAsync"/> and before the first kubelet runs. Running pods are stopped
    /// and get new addresses.
    /// </summary>
    Task MoveAsync(string podRange, CancellationToken stopping) => Task.CompletedTask; // simulated pods have addresses of their own

    /// <summary>Stops the local pods, after the node was removed or another machine has taken it over.</summary>
    Task StopPodsAsync() => Task.CompletedTask; // simulated pods end with their process

    /// <summary>The free space on etcd's disk.</summary>
    DiskSpace RoomOf(ClusterLayout layout) => DiskSpace.Of(layout);

    /// <summary>The preparation of images in the background, which must finish before the first pod; null without any.</summary>
    Task<string>? PreparingImages { get; }

    /// <summary>Starts a standby DNS server, which answers on this machine while this process is down.</summary>
    /// <param name="flags">The flags of <c>kapell dns</c>.</param>
    void KeepNames(IReadOnlyList<string> flags)
    {
        // Simulated pods make no DNS queries.
    }

    /// <summary>Takes the standard paths of a node that have become free. The uninstaller of k3s also deletes them.</summary>
    void EnsurePaths()
    {
        // A simulated node runs no drivers.
    }

    /// <exception cref="UpException">A program that pods need is gone, or their disk has failed.</exception>
    void CheckMachine()
    {
        // A simulated node needs neither.
    }

    /// <summary>Keeps the machine's network setup at disposal, because an upgrade restarts the program at once.</summary>
    void LeaveNetwork()
    {
        // Simulated pods have no network.
    }

    /// <summary>Hands DNS over to the standby server, before this process stops its own.</summary>
    void HandOverNames()
    {
        // Simulated pods make no DNS queries.
    }
}

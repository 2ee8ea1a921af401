using System.Net.NetworkInformation;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Node.Runtime;
using Kapell.Node.Starting;

namespace Kapell.Node.Named;

/// <summary>Adds the nodes' network, the forwarded ports and the workers to the start of a named cluster with real nodes.</summary>
[SupportedOSPlatform("linux")]
internal sealed class NamedStart : IStartExtension, IAsyncDisposable
{
    private const int Http = NodePorts.Http, Https = NodePorts.Https;
    private readonly NodePorts _ports;
    private readonly List<string> _notes = [];
    private readonly NamedCluster _cluster;
    private readonly StartPlan _plan;
    private readonly Topology _topology;

    /// <param name="pods">The pods' ranges, whose families the nodes get.</param>
    public NamedStart(NamedCluster cluster, StartPlan plan, Topology topology, ClusterOptions options, string pods, TimeProvider time)
    {
        (_cluster, _plan) = (cluster, plan);
        _topology = IsOnHost ? topology : topology with { MountSources = NodeShares.MountSources };
        Options = options with
        {
            NodeIp = cluster.NodeAddresses(pods, 0),
            HasOwnAddress = true,
            IngressPorts = IsOnHost && AreWebPortsWanted() ? cluster.WebPorts : (Http, Https),
            StandsInForNginx = KindFile.IsSourceOf(options) && !IsOnHost,
            ComponentFlags = [.. options.ComponentFlags, .. _topology.ServerFlags],
        };
        _ports = new NodePorts(Options, inNode: null, time);
    }

    /// <summary>The cluster's options, with the server's address and mounts.</summary>
    public ClusterOptions Options { get; }

    public IEnumerable<Duty> Duties { get; private set; } = [];

    /// <summary>True if the server's node is the host, as in the clusters of earlier releases.</summary>
    private bool IsOnHost => _plan.Node == NodeKind.Host;

    public async Task PrepareAsync(CancellationToken stopping)
    {
        if (IsOnHost)
        {
            _ports.Map(_topology, _cluster.WebPorts, number => _cluster.Node(Options.NodeIp, number));
            _notes.AddRange(_ports.Notes);
        }

        foreach (string missing in _topology.MountsOf(0).Select(static m => m.Source).Where(static s => !Path.Exists(s)))
        {
            Directory.CreateDirectory(missing);
        }

        _notes.AddRange(await new NodeNetwork(_cluster).EnsureAsync(Options, _topology.Workers > 0, stopping));
        if (Options.IngressPorts.Http != Http && Options.Runs("ingress"))
        {
            _notes.Add($"ingress and Gateways have the node's ports {Options.IngressPorts.Http} and {Options.IngressPorts.Https}: "
                + "80 and 443 are left to another program or cluster of this machine");
        }

        if (IsOnHost && !Options.Runs("cni"))
        {
            _notes.Add("the CNI that you install changes this machine's own network, and kapell delete does not undo that");
        }
    }

    public async Task CompleteAsync(ServerRole role, CancellationToken stopping)
    {
        if (KindFile.IsSourceOf(Options) && Options.Runs("local-path"))
        {
            await new ApiServerWait(role).EnsureAsync(
                client => ClusterStorage.EnsureClassAsync(client, "standard", isDefault: false, stopping), stopping);
        }

        WorkerStart workers = new(_cluster, _plan, _topology, role);
        await workers.RunAsync(stopping);
        Duties = workers.Duties;
        foreach (string note in _notes)
        {
            role.Output.WriteLine("  " + VisibleText.Line(note));
        }
    }

    public ValueTask DisposeAsync() => _ports.DisposeAsync();

    /// <summary>
    /// True if another process listens on port 80 or 443 of all addresses, or may do so later, as a cluster without a name does. The kernel
    /// allows no listener on a single address beside it.
    /// </summary>
    private static bool AreWebPortsWanted() =>
        IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners()
            .Any(static l => l.Port is Http or Https && NodePorts.IsWildcard(l.Address))
        || new PodCidrFiles(PodCidrFiles.DefaultFolder).Clusters()
            .Any(static c => !File.Exists(c.NameFile) && InstanceLock.Holder(c) is { } holder && NodeIdentity.SharesNetwork(holder));
}

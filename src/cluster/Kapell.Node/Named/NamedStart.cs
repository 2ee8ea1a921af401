using System.Net;
using System.Net.NetworkInformation;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Node.Runtime;

namespace Kapell.Node.Named;

/// <summary>Adds the nodes' network, the forwarded ports and the workers to the start of a named cluster with real nodes.</summary>
[SupportedOSPlatform("linux")]
internal sealed class NamedStart : IStartExtension, IAsyncDisposable
{
    private const int Http = 80, Https = 443;
    private readonly List<PortForwarder> _forwarders = [];
    private readonly List<string> _notes = [];
    private readonly NamedCluster _cluster;
    private readonly Topology _topology;
    private readonly IMachines _machines;
    private readonly TimeProvider _time;

    /// <param name="pods">The pods' ranges, whose families the nodes get.</param>
    public NamedStart(NamedCluster cluster, Topology topology, ClusterOptions options, string pods, IMachines machines, TimeProvider time)
    {
        (_cluster, _topology, _machines, _time) = (cluster, topology, machines, time);
        Options = options with
        {
            NodeIp = cluster.NodeAddresses(pods, 0),
            HasOwnAddress = true,
            IngressPorts = AreWebPortsWanted() ? cluster.WebPorts : (Http, Https),
            ComponentFlags = [.. options.ComponentFlags, .. topology.ServerFlags],
        };
    }

    /// <summary>The cluster's options, with the server's address and mounts.</summary>
    public ClusterOptions Options { get; }

    public async Task PrepareAsync(CancellationToken stopping)
    {
        List<PortMapping> mappings = [.. _topology.Ports];
        foreach ((int port, int target) in new[] { (_cluster.WebPorts.Http, Http), (_cluster.WebPorts.Https, Https) })
        {
            if (!mappings.Any(m => (m.NodePort, m.IsUdp, m.Node) == (target, false, 0)))
            {
                mappings.Add(new PortMapping(new IPEndPoint(IPAddress.Loopback, port), target, IsUdp: false, Node: 0));
            }
        }

        mappings.ForEach(Forward);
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

        if (!Options.Runs("cni"))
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

        await new WorkerStart(_cluster, _topology, _machines, role).RunAsync(stopping);
        foreach (string note in _notes)
        {
            role.Output.WriteLine("  " + VisibleText.Line(note));
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (PortForwarder forwarder in _forwarders)
        {
            await forwarder.DisposeAsync();
        }
    }

    private static bool IsWildcard(IPAddress address) => address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any);

    /// <summary>
    /// True if another process listens on port 80 or 443 of all addresses, or may do so later, as a cluster without a name does. The kernel
    /// allows no listener on a single address beside it.
    /// </summary>
    private static bool AreWebPortsWanted() =>
        IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners().Any(static l => l.Port is Http or Https && IsWildcard(l.Address))
        || new PodCidrFiles(PodCidrFiles.DefaultFolder).Clusters()
            .Any(static c => !File.Exists(c.NameFile) && InstanceLock.Holder(c) is { } holder && NodeIdentity.SharesNetwork(holder));

    /// <summary>The addresses to listen on. A wildcard would also cover the nodes' addresses, and forward a port to itself.</summary>
    private static IEnumerable<IPAddress> Expand(IPAddress address) => !IsWildcard(address) ? [address]
        : NetworkInterface.GetAllNetworkInterfaces().Where(static n => !HostFacts.IsOfContainers(n.Name))
            .SelectMany(static n => n.GetIPProperties().UnicastAddresses).Select(static u => u.Address)
            .Where(a => a.AddressFamily == address.AddressFamily && !a.IsIPv6LinkLocal).Distinct();

    private void Forward(PortMapping mapping)
    {
        IPAddress node = IPAddress.Parse(DualStack.Primary(_cluster.NodeAddresses(Options.NodeIp, mapping.Node)));

        // A moved ingress comes first, but its port is closed while it has no route.
        int[] ports = mapping switch
        {
            { Node: 0, IsUdp: false, NodePort: Http } => [Options.IngressPorts.Http, Http],
            { Node: 0, IsUdp: false, NodePort: Https } => [Options.IngressPorts.Https, Https],
            _ => [mapping.NodePort],
        };
        IPEndPoint[] targets = [.. ports.Distinct().Select(port => new IPEndPoint(node, port))];
        foreach (IPEndPoint listen in Expand(mapping.Listen.Address).Select(a => new IPEndPoint(a, mapping.Listen.Port)).Except(targets))
        {
            PortForwarder forwarder = new(listen, mapping.IsUdp, targets, _time);
            _forwarders.Add(forwarder);
            _notes.Add($"{forwarder.Address} leads to {(mapping.IsUdp ? "UDP port" : "port")} {mapping.NodePort} of "
                + _cluster.NodeName(mapping.Node));
        }
    }
}

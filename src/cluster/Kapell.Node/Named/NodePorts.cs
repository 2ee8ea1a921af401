using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Settings;
using Kapell.Node.Runtime;

namespace Kapell.Node.Named;

/// <summary>The ports that are relayed between the host and a cluster's nodes.</summary>
/// <param name="inNode">Opens sockets in the server's network namespace; null if that is the host's.</param>
internal sealed partial class NodePorts(ClusterOptions options, SocketOpener? inNode, TimeProvider time) : IAsyncDisposable
{
    public const int Http = 80, Https = 443;
    private const int Dns = 53, ConsulHttp = 8500, ConsulDns = 8600;
    private const int ControllerMetrics = 10257, SchedulerMetrics = 10259, ProxyMetrics = 10249;
    private const string Ipv6Addresses = "/proc/net/if_inet6";
    private readonly List<PortForwarder> _forwarders = [];

    /// <summary>A line for each mapped port.</summary>
    public List<string> Notes { get; } = [];

    public static bool IsWildcard(IPAddress address) => address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any);

    /// <summary>Opens the ports of <c>--port</c>.</summary>
    /// <param name="web">The loopback ports for the server's ports 80 and 443, unless those are mapped.</param>
    /// <param name="nodeOf">Finds a node by its number.</param>
    public void Map(Topology topology, (int Http, int Https) web, Func<int, (string Name, IPAddress Address)> nodeOf)
    {
        List<PortMapping> mappings = [.. topology.Ports];
        foreach ((int port, int target) in new[] { (web.Http, Http), (web.Https, Https) })
        {
            if (!mappings.Any(m => (m.NodePort, m.IsUdp, m.Node) == (target, false, 0)))
            {
                mappings.Add(new PortMapping(new IPEndPoint(IPAddress.Loopback, port), target, IsUdp: false, Node: 0));
            }
        }

        foreach (string text in inNode is null ? [] : options.IngressAddresses)
        {
            IPAddress address = IPAddress.TryParse(text, out IPAddress? parsed) ? parsed
                : throw new FlagException($"--ingress-addresses: {text} is no IP address");
            mappings.AddRange(new PortMapping(new(address, Http), Http, IsUdp: false, 0), new(new(address, Https), Https, IsUdp: false, 0));
        }

        mappings.ForEach(mapping => Forward(mapping, nodeOf(mapping.Node), server: nodeOf(0).Address));
    }

    /// <summary>Opens an isolated server's own ports on the host's loopback, and its API where the settings ask for it.</summary>
    public void PublishServer()
    {
        foreach (IPAddress address in PublicAddresses(hasName: options.TlsNames.Count > 0))
        {
            Publish("--secure-port", options.SecurePort, address);
        }

        foreach (IPAddress address in options.HostingImage.Length > 0 ? PublicAddresses(hasName: options.HostingDomain.Length > 0) : [])
        {
            Publish("--hosting-port", options.HostingPort, address);
        }

        Publish("--mirror-port", options.MirrorPort, IPAddress.Loopback);
        Publish("--etcd-port", options.EtcdPort, IPAddress.Loopback);
        Publish("--kubelet-port", options.KubeletPort, IPAddress.Loopback);
        Publish("--registry-port", options.RegistryPort, IPAddress.Loopback);
        if (File.Exists(Ipv6Addresses) && File.ReadLines(Ipv6Addresses).Any(static line => line.EndsWith(" lo", StringComparison.Ordinal)))
        {
            Publish("--registry-port", options.RegistryPort, IPAddress.IPv6Loopback); // clients say localhost
        }

        if (options.Consul)
        {
            Publish(flag: null, ConsulHttp, IPAddress.Loopback);
            Publish(flag: null, ConsulDns, IPAddress.Loopback);
            Publish(flag: null, ConsulDns, IPAddress.Loopback, isUdp: true);
        }
    }

    /// <summary>Opens an isolated server's ports for metrics and health checks.</summary>
    /// <param name="node">The node's own address. A listener on it is only for the cluster.</param>
    public void PublishMetrics(IPAddress node)
    {
        if (IPAddress.TryParse(options.MetricsAddress, out IPAddress? address) && !address.Equals(node))
        {
            Array.ForEach([ControllerMetrics, SchedulerMetrics, ProxyMetrics], port => Publish("--metrics-address", port, address));
        }

        if (options.Runs("ingress") && IPEndPoint.TryParse(options.IngressMetricsAddress ?? "", out IPEndPoint? ingress)
            && !ingress.Address.Equals(node))
        {
            PublishIfFree("ingress-metrics-address", ingress.Port, ingress.Address);
        }

        foreach (ComponentFlag flag in options.ComponentFlags)
        {
            bool namesPort = flag is { Name: "listen-metrics-urls" or "healthz-port" or "read-only-port" }
                or { Part: "proxy", Name: "healthz-bind-address" };
            if (namesPort && ushort.TryParse(flag.Value.Split(':')[^1], out ushort port))
            {
                PublishIfFree(flag.Name, port, IPAddress.Loopback);
            }
        }
    }

    /// <summary>Lets an isolated server reach the servers on the host's loopback that its settings name.</summary>
    /// <param name="bucket">The place for copies of backups, if any.</param>
    public void AdmitLoopback(Uri? bucket)
    {
        IEnumerable<string> proxies = ContainerdConfig.ProxyVariables(Environment.GetEnvironmentVariable, [])
            .Where(static v => v.Key != "NO_PROXY").Select(static v => v.Value);
        IEnumerable<string> registries = options.InForce.Where(static s => s.Name.Contains("registry", StringComparison.Ordinal))
            .Select(static s => s.Text);
        IEnumerable<string> called = options.ComponentFlags.Where(static f => f.Name is "oidc-issuer-url" or "manifest-url")
            .Select(static f => f.Value);
        IEnumerable<int> ports = LoopbackPort().Matches(string.Join(' ', [.. proxies, .. registries, .. called, bucket?.Authority]))
            .Select(static found => int.Parse(found.Groups[1].Value)).Where(static port => port <= IPEndPoint.MaxPort);
        foreach (int port in ports.Except([options.RegistryPort]))
        {
            Admit(new(IPAddress.Loopback, port), IPAddress.Loopback, isUdp: false);
        }

        IEnumerable<IPEndPoint> resolvers = options.DnsDomains.Select(static d => IPEndPoint.Parse(d.Split('=', 2)[1]))
            .Select(static r => r.Port == 0 ? new IPEndPoint(r.Address, Dns) : r).Distinct();
        foreach (IPEndPoint resolver in resolvers.Where(r => IPAddress.IsLoopback(r.Address) && !(options.Consul && r.Port == ConsulDns)))
        {
            Admit(resolver, resolver.Address, isUdp: true);
            Admit(resolver, resolver.Address, isUdp: false);
        }
    }

    /// <summary>Lets the workers reach the plain HTTP mirrors on the host's loopback, at an address of the server's node.</summary>
    public void AdmitMirrors(IPAddress node, IEnumerable<Uri> mirrors)
    {
        IEnumerable<int> ports = mirrors.Where(static m => LoopbackMirror().IsMatch(m.AbsoluteUri)).Select(static m => m.Port);
        foreach (int port in ports.Except([options.RegistryPort]))
        {
            Admit(new(node, port), IPAddress.Loopback, isUdp: false);
        }
    }

    /// <summary>Rewrites the value of <c>--registry-mirror</c> for a worker; see <see cref="AdmitMirrors"/>.</summary>
    public static string MirrorsOfWorker(string mirrors, IPAddress node) => LoopbackMirror().Replace(mirrors, $"http://{node}:");

    /// <summary>Relays DNS from an address of the node to a server on the host's loopback.</summary>
    public void AdmitResolver(IPAddress node, IPAddress resolver)
    {
        Admit(new(node, Dns), resolver, isUdp: true);
        Admit(new(node, Dns), resolver, isUdp: false);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (PortForwarder forwarder in _forwarders)
        {
            await forwarder.DisposeAsync();
        }
    }

    private static IEnumerable<IPAddress> Addresses() => NetworkInterface.GetAllNetworkInterfaces()
        .Where(static n => !HostFacts.IsOfContainers(n.Name)).SelectMany(static n => n.GetIPProperties().UnicastAddresses)
        .Select(static u => u.Address).Where(static a => !a.IsIPv6LinkLocal).Distinct();

    [GeneratedRegex(@"\b(?:localhost|127\.0\.0\.1):([0-9]{1,5})\b")]
    private static partial Regex LoopbackPort();

    [GeneratedRegex(@"http://(localhost|127\.0\.0\.1):")]
    private static partial Regex LoopbackMirror();

    /// <param name="hasName">True if the settings give the port a name for other machines.</param>
    private IEnumerable<IPAddress> PublicAddresses(bool hasName)
    {
        if (hasName && !options.IsBoundByUser)
        {
            return [Socket.OSSupportsIPv6 ? IPAddress.IPv6Any : IPAddress.Any];
        }

        return HostAddresses.Of(options).Select(IPAddress.Parse).Union([IPAddress.Loopback]);
    }

    /// <summary>Opens a port that is the same in most clusters. The first cluster gets it.</summary>
    private void PublishIfFree(string setting, int port, IPAddress address)
    {
        try
        {
            Publish(flag: null, port, address);
        }
        catch (UpException e)
        {
            Notes.Add($"{setting} is open only in the node: {e.Why}");
        }
    }

    private void Admit(IPEndPoint listen, IPAddress host, bool isUdp) =>
        _forwarders.Add(new PortForwarder(listen, isUdp, [new(host, listen.Port)], time, flag: null, ofListener: inNode));

    private void Publish(string? flag, int port, IPAddress address, bool isUdp = false)
    {
        if (port != 0)
        {
            SocketOpener? both = address.Equals(IPAddress.IPv6Any) ? static (_, type) => new(type, ProtocolType.Tcp) : null;
            _forwarders.Add(new PortForwarder(new(address, port), isUdp, [new(IPAddress.Loopback, port)], time, flag, both, inNode));
        }
    }

    private void Forward(PortMapping mapping, (string Name, IPAddress Address) node, IPAddress server)
    {
        // A moved ingress comes first, but its port is closed while it has no route.
        int[] ports = mapping switch
        {
            { Node: 0, IsUdp: false, NodePort: Http } => [options.IngressPorts.Http, Http],
            { Node: 0, IsUdp: false, NodePort: Https } => [options.IngressPorts.Https, Https],
            _ => [mapping.NodePort],
        };
        IPEndPoint[] targets = [.. ports.Distinct().Select(port => new IPEndPoint(node.Address, port))];
        if (inNode is not null && mapping is { Node: > 0, IsUdp: false, NodePort: Http or Https } && KindFile.IsSourceOf(options))
        {
            // The file expects an ingress controller on this worker. Until the user installs one, the server's stands in.
            targets = [.. targets, new(server, mapping.NodePort)];
        }

        // In the server's own network, a wildcard would also cover the node's address, and forward a port to itself.
        IPAddress wanted = mapping.Listen.Address;
        IEnumerable<IPAddress> addresses =
            inNode is null && IsWildcard(wanted) ? Addresses().Where(a => a.AddressFamily == wanted.AddressFamily) : [wanted];
        foreach (IPEndPoint listen in addresses.Select(a => new IPEndPoint(a, mapping.Listen.Port)).Except(targets))
        {
            PortForwarder forwarder = new(listen, mapping.IsUdp, targets, time, ofTargets: inNode);
            _forwarders.Add(forwarder);
            Notes.Add($"{forwarder.Address} leads to {(mapping.IsUdp ? "UDP port" : "port")} {mapping.NodePort} of {node.Name}");
        }
    }
}

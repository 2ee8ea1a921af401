using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Named;

namespace Kapell.Cli.Up;

/// <summary>The flags of <c>kapell up</c> for the registry and for named clusters.</summary>
internal sealed class DevelopmentFlags
{
    private static readonly string[] OfTopology = ["mount", "worker-label", "worker-arg", "port"];
    private readonly SettingFlags _all;
    private readonly FlagValue<bool> _registry, _isolate;
    private readonly FlagValue<int> _registryPort, _workers;

    public DevelopmentFlags(SettingFlags all)
    {
        FlagSet flags = (_all = all).Set;
        flags.Group("Development");
        flags.String("name", "",
            "Create or start a cluster with a folder, ports and addresses of its own, in the background, and add its context kapell-NAME "
                + "to your kubeconfig. --config may then be kind's file.");
        flags.Bool("ignore-unsupported", false, "With kind's file: start without the fields that have no counterpart.");
        _isolate = flags.Bool("isolate", true,
            "At the first start with --name: give the server's node a network and a root folder of its own. If false, this machine is "
                + "the node, which needs root.");
        _registry = flags.Bool("registry", false, "Accept pushes on localhost. Every user of this machine can then choose what pods run.");
        _registryPort = flags.Int("registry-port", 5000, "With --registry: its port.");
        _workers = flags.Int("workers", 0, "With --name: the number of further real nodes on this machine.");
        all.Repeated("port",
            "With --name, or without root: [ADDRESS:]PORT:NODEPORT[/udp][@N] forwards a port of localhost to the server, or to worker N.");
        all.Repeated("mount", "With --name: SOURCE:PATH[:ro][@N] gives hostPath volumes at PATH this machine's SOURCE. 0 is the server.");
        all.Repeated("worker-label", "KEY=VALUE[@N]: a label of all workers, or of worker N.");
        all.Repeated("worker-arg", $"FLAG=VALUE[@N]: {string.Join(", ", Topology.WorkerFlags)} for all workers, or for worker N.");
    }

    /// <summary>A flag that is set and needs real containers; null if there is none.</summary>
    public string? NeedsRealNode => _registry.Value ? "registry" : NeedsName;

    /// <summary>The registry's port; 0 without a registry.</summary>
    public int RegistryPort => _registry.Value ? _registryPort.Value : 0;

    public bool Isolates => _isolate.Value;

    public Topology Topology => new(_workers.Value, _all.Items);

    private string? NeedsName => _workers.Value != 0 ? "workers" : OfTopology.FirstOrDefault(name => _all.Items(name).Any());

    /// <summary>Adds what was chosen for a named cluster to the settings that the user has not given.</summary>
    public static StartSettings Complete(StartSettings settings, NamedCluster cluster)
    {
        string? TextOf(string name) => settings.Values.FirstOrDefault(s => s.Name == name)?.Text;
        List<(string Name, string Text)> chosen = [.. cluster.Ports.Select(static p => (p.Flag, $"{p.Port}"))];
        chosen.Add(("node-name", cluster.NodeName(0)));
        if (!Directory.Exists(cluster.Layout.Etcd) && !File.Exists(cluster.Layout.FormatFile)) // later, the folder has the ranges
        {
            chosen.Add(("cluster-cidr", cluster.PodRanges(TextOf("service-cidr") ?? "")));
            chosen.Add(("service-cidr", cluster.ServiceRanges(TextOf("cluster-cidr") ?? "")));
        }

        IEnumerable<SettingValue> missing = chosen.Where(c => TextOf(c.Name) is null)
            .Select(c => new SettingValue(c.Name, c.Text, cluster.Layout.NameFile));
        return settings with { Values = [.. settings.Values, .. missing] };
    }

    /// <exception cref="FlagException">A value is invalid, or does not suit the cluster.</exception>
    public void Check(NamedCluster? cluster)
    {
        Topology.Check();
        if (_registryPort.Value is < 1 or > ushort.MaxValue)
        {
            throw new FlagException($"--registry-port={_registryPort.Value}: must be from 1 to {ushort.MaxValue}");
        }

        bool isolatesAnyway = Platform.IsLinux && !ClusterLayout.IsRoot && NeedsName == "port";
        if (cluster is null && NeedsName is { } ofNamed && !isolatesAnyway)
        {
            throw new FlagException($"--{ofNamed} needs --name");
        }

        if (cluster is not null && ((string[])["node-ip", "virtual-ip"]).FirstOrDefault(n => !_all.Set.HasDefault(n)) is { } address)
        {
            throw new FlagException($"--{address} is not for a named cluster, whose nodes have addresses inside this machine");
        }

        if (cluster is not null && Worker.Of(cluster).Length is var started && started > _workers.Value)
        {
            throw new FlagException($"--workers={_workers.Value}: {cluster.Name} has {started}, whose volumes would be stranded; say "
                + $"--workers={started}, or kapell delete --name {cluster.Name}");
        }
    }
}

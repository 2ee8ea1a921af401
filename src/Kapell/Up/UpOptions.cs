using System.Globalization;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cli.Up;

/// <summary>The parsed flags of <c>kapell up</c>.</summary>
internal sealed record UpOptions
{
    private const int SimulatedNodesMax = 20_000;

    /// <summary>Flags that are not saved for the next start. The cluster and service CIDRs are saved in their own files.</summary>
    private static readonly string[] Passing = ["detach", "data-dir", "install", "ready-timeout", "cluster-cidr", "service-cidr", "v"];

    public required ClusterOptions Cluster { get; init; }
    public required bool Detach { get; init; }

    /// <summary>True if missing packages may be installed.</summary>
    public required bool Install { get; init; }

    /// <summary>The saved flags that this start reuses, as <c>--name=value</c>.</summary>
    public required IReadOnlyList<string> TakenOver { get; init; }

    /// <summary>Parses the arguments. Returns null after printing the help for <c>--help</c>.</summary>
    public static UpOptions? Parse(IReadOnlyList<string> args, TextWriter output)
    {
        FlagSet flags = new("kapell up",
            "Brings up a whole cluster on this machine: store, API server, scheduler, controllers and one node that runs real containers.\n"
                +
            "Run again after a stop or a crash, everything is still there, with the flags of the last start. A flag that you give is " +
                "saved for later starts.\n" +
                "Needs root for the containers.");
        NodeFlags common = new(flags, "The cluster's data folder; the kubeconfig is DIR/kubeconfig, the process id DIR/kapell.pid.");
        FlagValue<string> cluster = flags.String("cluster-cidr", "",
            "The CIDR for pods; empty takes 10.244.0.0/16, or the next that no other cluster of this machine has, and keeps it.");
        FlagValue<string> service = flags.String("service-cidr", "",
            "The CIDR for services; empty takes 10.96.0.0/12, or the next range that this machine does not use, and keeps it.");
        FlagValue<string> disable = flags.String("disable", "",
            "Components to disable, such as to run your own, separated by commas: " + string.Join(", ", ClusterOptions.Parts) + ".");
        FlagValue<int> voters = flags.Int("voters", 3,
            "The number of voting members of the store, 3 or 5. Further servers are learners, and one is promoted when a voter is lost.");
        FlagValue<string> virtualIp = flags.String("virtual-ip", "",
            "With several servers: an unused IPv4 or IPv6 address in their network. One healthy server holds it, for "
                + "kubectl on other machines. Each server needs the flag.");
        FlagValue<bool> backupVolumes = flags.Bool("backup-volumes", false,
            "Include this machine's local-path volumes in the backups made every six hours. Each of the week's 28 is a full copy.");
        FlagValue<string> simulated = flags.String("simulated-nodes", "0",
            "The number of simulated nodes to add. The pods of namespace \"simulated\" are scheduled to them, and run no containers. " +
                "MIN:MAX starts an autoscaler that scales the nodes with the pods.");
        flags.Group("Guards");
        FlagValue<IReadOnlyList<string>> plugins = flags.List("enable-admission-plugins", [],
            "Admission plugins to enable in addition to the default ones: AlwaysPullImages, DenyServiceExternalIPs, EventRateLimit, " +
                "PodNodeSelector, PodTolerationRestriction. Their settings are in DIR/conf/admission.yaml.");
        FlagValue<IReadOnlyList<string>> runtime = flags.List("runtime-config", [],
            "APIs to switch on or off, such as storagemigration.k8s.io/v1beta1=true, autoscaling/v1=false, api/beta=true. Beta APIs are "
                + "off by default.");
        FlagValue<bool> seccomp = flags.Bool("seccomp-default", false,
            "Containers without a seccomp profile get containerd's default profile.");
        flags.Group("Ports");
        FlagValue<int> etcd = flags.Int("etcd-port", 2379, "The store's client port.");
        FlagValue<int> peer = flags.Int("etcd-peer-port", 2380, "The store's peer port.");
        FlagValue<int> secure = flags.Int("secure-port", 6443, "The API server's port.");
        common.AddPorts(flags);
        common.AddLogs(flags);
        flags.Examples.Add("kapell up                         # then: export KUBECONFIG=/var/lib/kapell/kubeconfig; kubectl get nodes");
        flags.Examples.Add("kapell up --offline --detach --data-dir /tmp/one");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return null;
        }

        if (flags.Arguments.Count > 0)
        {
            throw new FlagException($"unknown argument \"{flags.Arguments[0]}\"");
        }

        KeptFlags kept = new(new ClusterLayout(common.DataDir));
        List<string> takenOver = [];
        foreach ((string name, string text) in kept.Read()
            .Where(f => flags.Names.Contains(f.Key) && !Passing.Contains(f.Key) && !flags.WasSet(f.Key)))
        {
            flags.SetFromText(name, text, kept.Path);
            takenOver.Add($"--{name}={text}");
        }

        string[] disabled = disable.Value.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
        if (disabled.FirstOrDefault(d => !ClusterOptions.Parts.Contains(d)) is { } unknown)
        {
            throw new FlagException($"--disable: there is no part \"{unknown}\"; it is one of {string.Join(", ", ClusterOptions.Parts)}");
        }

        if (voters.Value is not (3 or 5))
        {
            throw new FlagException($"--voters={voters.Value}: must be 3 or 5; with fewer than three servers one votes");
        }

        System.Net.IPAddress? ip = null;
        if (virtualIp.Value.Length > 0 && !System.Net.IPAddress.TryParse(virtualIp.Value, out ip))
        {
            throw new FlagException($"--virtual-ip=\"{virtualIp.Value}\": must be an IP address");
        }

        (int nodes, int nodesMax) = Range(simulated.Value);
        ClusterOptions node = common.Read();
        Dictionary<string, string> keep = flags.Names.Except(Passing).Where(flags.WasSet).ToDictionary(static n => n, flags.TextOf);
        keep["node-name"] = node.NodeName; // always saved: the host name may change, but volumes belong to the node
        return new UpOptions
        {
            Detach = common.Detach.Value, Install = common.Install.Value, TakenOver = takenOver,
            Cluster = node with
            {
                KeptFlags = keep, VirtualIp = ip?.ToString() ?? "", BackupVolumes = backupVolumes.Value,
                OpenBucket = BackupSource.OpenBucket,
                Voters = voters.Value, EtcdPort = etcd.Value, EtcdPeerPort = peer.Value, SecurePort = secure.Value,
                ClusterCidr = cluster.Value, ServiceCidr = service.Value,
                Disabled = disabled, AdmissionPlugins = plugins.Value, RuntimeConfig = runtime.Value, SeccompDefault = seccomp.Value,
                SimulatedNodes = nodes, SimulatedNodesMax = nodesMax,
            },
        };
    }

    /// <returns>The numbers of <c>MIN:MAX</c>; the maximum is 0 if only one number is given.</returns>
    private static (int Min, int Max) Range(string text)
    {
        int[] numbers = [.. text.Split(':')
            .Select(static n => int.TryParse(n, NumberStyles.None, CultureInfo.InvariantCulture, out int number) ? number : -1)];
        return numbers.Length <= 2 && Array.TrueForAll(numbers, static n => n is >= 0 and <= SimulatedNodesMax)
            && (numbers.Length == 1 || (numbers[1] > 0 && numbers[0] <= numbers[1]))
            ? (numbers[0], numbers.ElementAtOrDefault(1))
            : throw new FlagException($"--simulated-nodes={text}: must be a number from 0 to {SimulatedNodesMax}, or two such as 1:50");
    }
}

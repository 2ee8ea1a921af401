using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Node.Named;
using Kapell.Node.Runtime;
using Kapell.Node.Starting;

namespace Kapell.Cli.Up;

/// <summary>The settings of <c>kapell up</c>, from its flags, its configuration file and its last start.</summary>
internal sealed record UpOptions
{
    private const string DefaultRoute = "the default route";

    /// <summary>Flags that are not saved for the next start. The cluster and service CIDRs are saved in their own files.</summary>
    private static readonly string[] Passing =
        ["name", "ignore-unsupported", "detach", "dry-run", "data-dir", "install", "ready-timeout", "cluster-cidr", "service-cidr", "v"];

    /// <summary>A flag that needs the host as the node, mostly for one of its addresses; null if there is none.</summary>
    public string? FlagOfHost =>
        Development.Isolates ? Settings.Values.FirstOrDefault(s => s.Text.Length > 0 && NeedsHost(s))?.Name : "isolate=false";

    public required ClusterOptions Cluster { get; init; }
    public required RuntimeSettings Runtime { get; init; }
    public required StartSettings Settings { get; init; }
    public required DevelopmentFlags Development { get; init; }
    public required bool Detach { get; init; }
    public required bool IsDryRun { get; init; }
    public required NamedCluster? Named { get; init; }

    /// <summary>The value of <c>--node</c>.</summary>
    public required string Node { get; init; }

    /// <summary>True if missing packages may be installed.</summary>
    public required bool Install { get; init; }

    /// <summary>The saved flags that this start reuses, as <c>--name=value</c>.</summary>
    public IReadOnlyList<string> TakenOver => [.. Settings.Saved.SelectMany(static s => s.Text.Split('\n').Select(v => $"--{s.Name}={v}"))];

    private bool HasIsolatedNode => Directory.Exists(new ClusterLayout(Cluster.DataDir).Machine);

    /// <summary>
    /// The options of a folder's last start, for the commands that mend a cluster. A mistake in the configuration file, or a missing file
    /// that it names, must not stop them.
    /// </summary>
    public static ClusterOptions AsLastStarted(ClusterLayout layout)
    {
        UpFlags flags = new();
        foreach (SettingValue setting in new KeptFlags(layout).ReadInForce()
            .Where(s => flags.All.Set.Names.Contains(s.Name)))
        {
            flags.All.Take(setting);
        }

        return flags.Read() with { DataDir = layout.DataDir };
    }

    /// <summary>Parses the arguments. Returns null after printing the help for <c>--help</c>.</summary>
    public static UpOptions? Parse(IReadOnlyList<string> args, TextWriter output, NamedCluster? planned = null)
    {
        SettingFlags typed = new UpFlags().All;
        typed.Set.Parse(args);
        if (typed.Set.HelpWanted)
        {
            output.Write(typed.Set.Help());
            return null;
        }

        if (typed.Set.Arguments.Count > 0)
        {
            throw new FlagException($"unknown argument \"{typed.Set.Arguments[0]}\"");
        }

        StartSettings settings = StartSettings.Resolve(typed, typed, Passing, static layout =>
            new KeptFlags(layout) is var kept ? kept.Read().Select(f => new SettingValue(f.Key, f.Value, kept.Path)) : []);
        ClusterLayout folder = new(settings.Values.First(static s => s.Name == "data-dir").Text);
        NamedCluster? named = planned ?? NamedCluster.In(folder);
        settings = named is null ? settings : DevelopmentFlags.Complete(settings, named);
        UpFlags flags = new();
        settings.Fill(flags.All);
        try
        {
            ClusterOptions cluster = flags.Read();
            if (folder.IsInNode)
            {
                cluster = HostAddresses.InNode(cluster, named);
            }
            else
            {
                NodeFlags.CheckInterface(settings);
            }

            flags.Development.Check(named);

            // A folder that was saved or filed may be gone, and that must not keep the cluster down.
            NodeFlags.CheckEach("apply", typed.Set.WasSet("apply") ? [cluster.ApplyFolder] : [],
                static f => f.Length == 0 || Directory.Exists(f) ? null : "there is no such folder");
            if (cluster.NodeIp.Length + cluster.NodeInterface.Length == 0 && settings.Saved.Count == 0
                && !Directory.Exists(folder.Etcd) && ServiceRange.DefaultInterface() is { } card)
            {
                (cluster, settings) = (cluster with { NodeInterface = card },
                    settings.Keeping("node-interface", card, DefaultRoute));
            }

            // The host name may change, but volumes belong to the node.
            settings = settings.Keeping("node-name", cluster.NodeName, "the host name");
            return new UpOptions
            {
                Cluster = cluster with { KeptFlags = settings.ToSave, InForce = settings.Values }, Runtime = flags.Node.ReadRuntime(),
                Settings = settings, Detach = flags.Node.Detach.Value, Install = flags.Node.Install.Value, Node = flags.Kind.Value,
                Development = flags.Development, IsDryRun = flags.DryRun.Value, Named = named,
            };
        }
        catch (FlagException e)
        {
            throw settings.Located(e);
        }
    }

    /// <summary>The flags' part of the facts for the <see cref="StartPlan"/>.</summary>
    /// <param name="pods">The pods' ranges.</param>
    public StartFacts ToFacts(string pods, string[] args)
    {
        // Root's cluster is another one, in root's own folder, unless this folder has a real node already.
        bool keepsFolder = Node == NodeChoice.Real || NodeChoice.HasRealNode(new ClusterLayout(Cluster.DataDir));
        string[] config = Settings.File.Length > 0 ? ["--config", Settings.File] : [];
        return new StartFacts(Cluster.DataDir, Node)
        {
            HasNoNode = Cluster.HasNoNode,
            Detaches = Detach,
            IsNamed = Named is not null,
            HostsClusters = Cluster.HostingImage.Length > 0,
            HasIpv6 = DualStack.HasIpv6(pods),
            FlagOfHost = FlagOfHost,
            FlagOfRealNode = Development.NeedsRealNode,
            WithSudo = Named is null ? CalledAs.Again("sudo", "up", keepsFolder ? args : config) : $"create {Named.Name} with sudo instead",
        };
    }

    private bool NeedsHost(SettingValue setting) => setting.Name switch
    {
        "virtual-ip" => true,

        // A node that is isolated already gets relays on these addresses instead.
        "node-ip" or "bind-address" or "ingress-addresses" => !HasIsolatedNode,
        "node-interface" => !HasIsolatedNode && setting.From != DefaultRoute && !Settings.Saved.Contains(setting),

        // An ordinary user's isolated data folder is closed to all others.
        "kubeconfig-group" => !ClusterLayout.IsRoot,
        "kubeconfig-mode" => !ClusterLayout.IsRoot && !setting.Text.EndsWith("00", StringComparison.Ordinal),
        _ => false,
    };
}

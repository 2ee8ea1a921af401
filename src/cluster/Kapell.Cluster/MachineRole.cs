using System.Text;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;

namespace Kapell.Cluster;

/// <summary>The server-specific or worker-specific code of a machine. <see cref="ClusterHost"/> has the shared life cycle.</summary>
internal abstract class MachineRole(ClusterOptions options, TimeProvider time, TextWriter output)
{
    /// <summary>The period in which a machine follows changes of itself and of its cluster.</summary>
    public static readonly TimeSpan Period = TimeSpan.FromSeconds(10);
    private string? _shownWait;

    public ClusterOptions Options { get; } = options;

    public TimeProvider Time { get; } = time;

    public TextWriter Output { get; } = output;

    public ClusterLayout Layout { get; } = new(options.DataDir);

    public ComponentSupervisor Parts { get; } = new(new ClusterLayout(options.DataDir), options.LogLevel, time, output, options.LogCopies);

    /// <summary>The components' flags.</summary>
    public ComponentPlan Plan { get; protected set; } = new(options, new ClusterLayout(options.DataDir), "", "", "");

    /// <summary>The runtime below the node; null until a worker knows its cluster's settings.</summary>
    public IClusterNodes? Nodes { get; protected set; }

    /// <summary>The client of <see cref="Connect"/> for duties. The host disposes it.</summary>
    public KeptClient<KubeClient> Api => LazyInitializer.EnsureInitialized(ref field, () => new(Layout, Connect));

    /// <summary>The client with which a server creates its own objects. The host disposes it.</summary>
    public KeptClient<ClusterClient> Setup =>
        LazyInitializer.EnsureInitialized(ref field, () => new(Layout, () => new(Layout, "ca", "super-admin", Options.SecurePort)));

    /// <summary>The client of this machine's own member for duties. The host disposes it.</summary>
    public KeptClient<EtcdClient> Store { get; } = new(new ClusterLayout(options.DataDir),
        new StoreMembers(new ClusterLayout(options.DataDir), options.EtcdPort, time).ConnectToOwn);

    /// <summary>The clients of the other members for duties. The host disposes them.</summary>
    public KeptMembers Peers { get; } = new(new ClusterLayout(options.DataDir),
        new StoreMembers(new ClusterLayout(options.DataDir), options.EtcdPort, time).ConnectTo);

    /// <summary>The ports that must be free, each with its flag.</summary>
    public abstract IEnumerable<(string Flag, int Port)> Ports { get; }

    /// <summary>The role's own duties once the machine is ready.</summary>
    public abstract IEnumerable<Duty> Duties { get; }

    /// <summary>Says that the start waits without a limit, and leaves that for <c>kapell status</c> and <c>--detach</c>.</summary>
    public void ShowWait(string why, string next)
    {
        if (why == _shownWait && File.Exists(Layout.WaitingFile))
        {
            return;
        }

        _shownWait = why;
        Output.WriteLine(Layout.Record.Read().HasPeers() ? $"  {why}" : $"  {why}\n  next: {next}"); // --detach names the other servers
        Output.Flush();
        byte[] text = Encoding.UTF8.GetBytes($"{Environment.ProcessId}\n{why}\n  next: {next}\n");
        PrivateFile.WritePublic(Layout.WaitingFile, text, durable: false);
    }

    /// <exception cref="UpException">The data folder belongs to the other role.</exception>
    public abstract void CheckFolder();

    /// <summary>Starts all components, and waits until the node is Ready.</summary>
    public abstract Task StartAsync(Duties duties, CancellationToken stopping);

    /// <summary>Saves the settings for the next start. Called once the machine is ready, so that a refused one is never kept.</summary>
    public abstract void SaveSettings();

    /// <summary>Adds the role's own facts to the ready file.</summary>
    public abstract void Describe(ReadyState facts);

    /// <summary>Connects to the API server with this machine's rights.</summary>
    public abstract KubeClient Connect();

    /// <summary>The machine's present address.</summary>
    public abstract string Address();

    /// <summary>Moves <see cref="Plan"/>, the node and its certificates to another address.</summary>
    public abstract Task MoveAsync(string address, CancellationToken stopping);

    /// <summary>Renews the certificates that are due, and restarts the components that cache them. Containers keep running.</summary>
    public abstract Task RenewAsync(CancellationToken stopping);
}

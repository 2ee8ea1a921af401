using Kapell.Cluster.DataFolder;
using Kapell.Machines;

namespace Kapell.Node.Runtime;

/// <summary>The daemons of a data folder, each with the proof that a process is that folder's.</summary>
internal sealed class NodeDaemons(ClusterLayout layout)
{
    /// <summary>A detached <c>up</c> or <c>join</c>. It is found by the folder's lock.</summary>
    public Daemon Server => new("kapell", LogOf("up"));

    public Daemon Containerd => new("containerd", LogOf("containerd"))
    {
        PidFile = Path.Combine(layout.Containerd, "containerd.pid"),
        Signature = $"\0--config\0{ContainerdRunner.ConfigFileOf(layout)}\0",
        MaySearch = () => Environment.IsPrivilegedProcess && !layout.IsIsolated && ClusterMark.Exists(layout),
        IsOwn = pid => !Environment.IsPrivilegedProcess || ClusterMark.IsOf(layout, pid), // only root sees a process's files
    };

    public Daemon Standby => new("dns-standby", LogOf("dns-standby"))
    {
        PidFile = Path.Combine(layout.NamesDir, "standby.pid"),
        Signature = layout.NamesFile,
        HasPipes = true,
    };

    public Daemon[] OfNode => [Containerd, Standby, Traffic("ingress"), Traffic("router")];

    /// <summary>The shells and processes of the ingress or the router, also those that drain.</summary>
    public Daemon Traffic(string part) => new(part, LogOf(part + "-traffic"))
    {
        Signature = $"\0traffic\0{part}\0--folder={Path.Combine(layout.RunDir, part)}\0",
        IsOwn = pid => ClusterMark.IsOf(layout, pid),
    };

    /// <summary>Lists the daemons that should run, each with its process, or with null while it is down. Needs root.</summary>
    public IEnumerable<(string Name, int? ProcessId)> States() =>
        OfNode.Where(d => Path.Exists(d.PidFile ?? Path.Combine(layout.RunDir, d.Name))).Select(static d => (d.Name, d.Find()));

    private string LogOf(string name) => Path.Combine(layout.Logs, name + ".log");
}

using Kapell.Cluster.DataFolder;

namespace Kapell.Node.Traffic;

/// <summary>The files of one traffic process. They are root's, and below /run, so the table's keys do not outlast a reboot.</summary>
internal sealed record TrafficFolder(string Root)
{
    public const string Ingress = "ingress", Router = "router";

    /// <summary>The last table, from which a process starts. Empty after a failed save: the process waits for the server.</summary>
    public string Table => Path.Combine(Root, "table");

    public string Socket => Path.Combine(Root, "socket");

    /// <summary>The script that starts the process again.</summary>
    public string Keeper => Path.Combine(Root, "keeper");

    /// <summary>Held by a process until it has the socket.</summary>
    public string StartLock => Path.Combine(Root, "lock");

    public static TrafficFolder Of(ClusterLayout layout, string part) => new(Path.Combine(layout.RunDir, part));
}

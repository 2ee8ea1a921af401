using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Machines;
using Kapell.Node.Named;
using Kapell.Node.Runtime;

namespace Kapell.Cli.Up;

/// <summary>Gives a command the rights over an isolated node's files, some of which belong to its user's subordinate IDs.</summary>
internal static class NodeOwner
{
    public static bool LacksRights(ClusterLayout layout) => layout.IsIsolated && !Environment.IsPrivilegedProcess;

    /// <summary>
    /// For an ordinary user's isolated node, runs the present command again in the node's user namespace, and does not return. Call it
    /// before the command prints or reads anything.
    /// </summary>
    /// <exception cref="UpException">The node is another user's.</exception>
    public static async Task BecomeAsync(ClusterLayout layout, TimeProvider time)
    {
        if (Platform.IsLinux && layout.IsIsolated)
        {
            await NodeChoice.RefuseForeignAsync(layout);
            UserNamespace.Enter(new IsolatedNode(layout, time).ProcessId, Environment.GetCommandLineArgs().Skip(1));
        }
    }

    /// <summary>The same for <c>kapell restore</c>, whose folder has no node yet. Returns if this user can have none.</summary>
    public static async Task BecomeForRestoreAsync()
    {
        if (Platform.IsLinux && !Environment.IsPrivilegedProcess && Environment.GetCommandLineArgs() is [_, "restore", ..] line
            && await RootlessCheck.ObstacleAsync() is null)
        {
            UserNamespace.Enter(member: null, line[1..]);
        }
    }
}

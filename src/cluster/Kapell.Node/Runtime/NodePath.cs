using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>
/// The path by which a data folder's node last ran. Its socket, bridge and rules are named after the text of that path, so a command that
/// used another path to the same folder would not find the running containers.
/// </summary>
internal static partial class NodePath
{
    /// <returns>The node's path if it leads to the same folder as <paramref name="given"/>, which is returned otherwise.</returns>
    public static string For(string given) =>
        Last(new ClusterLayout(given)) is { } last && MountTable.RealPath(last.DataDir) == MountTable.RealPath(given)
            ? last.DataDir : given;

    /// <exception cref="UpException">The folder was moved away from running containers, which a start would run a second time.</exception>
    public static void RefuseIfMovedWhileRunning(ClusterLayout layout)
    {
        if (Platform.IsLinux && Last(layout) is { } last && !Directory.Exists(last.DataDir) && NodeCleaner.HasPods(last))
        {
            throw new UpException($"{layout.DataDir} was moved from {last.DataDir}, and its containers still run",
                "move it back or restore its link, run kapell down, and move it again");
        }
    }

    /// <summary>True if containers of the folder's node run. Only root sees them.</summary>
    public static bool HasPods(ClusterLayout layout) => Platform.IsLinux && Environment.IsPrivilegedProcess && Last(layout) is { } last
        && (last.DataDir == layout.DataDir || !Directory.Exists(last.DataDir)) && NodeCleaner.HasPods(last);

    /// <summary>Reads the path from containerd's configuration, which every release has written.</summary>
    private static ClusterLayout? Last(ClusterLayout layout)
    {
        string config;
        try
        {
            config = File.ReadAllText(ContainerdRunner.ConfigFileOf(layout));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null; // no real node has run here, or the node is another user's
        }

        // A closing slash changes the names too, but shows only in the folder for the state.
        string folder = Root().Match(config).Groups[1].Value;
        return folder.Length == 0 ? null : Array.Find([new ClusterLayout(folder), new ClusterLayout(folder + "/")],
            l => config.Contains($"\nstate = \"{l.RunDir}/state\"", StringComparison.Ordinal));
    }

    [GeneratedRegex("^root = \"(/.*)/containerd/root\"$", RegexOptions.Multiline)]
    private static partial Regex Root();
}

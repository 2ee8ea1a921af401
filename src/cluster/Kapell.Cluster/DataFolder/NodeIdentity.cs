using System.Security.Cryptography;
using System.Text;
using Kapell.Base;

namespace Kapell.Cluster.DataFolder;

/// <summary>
/// Identifies where a node runs, by machine id, boot id, network namespace and data folder. A clone of the machine or a copy of the folder
/// gets another identity.
/// </summary>
internal static class NodeIdentity
{
    private const int RememberedMax = 200;

    public static string Of(ClusterLayout layout)
    {
        string network = NetworkNamespace(Environment.ProcessId);
        return $"{Hash(Read("/etc/machine-id"))}-{Hash(Read("/proc/sys/kernel/random/boot_id") + network + layout.DataDir)}";
    }

    /// <summary>The identities with which this folder's node has run. A restored store may name any of them.</summary>
    public static string[] Remembered(ClusterLayout layout) =>
        Read(layout.IdentitiesFile).Split('\n', StringSplitOptions.RemoveEmptyEntries);

    public static void Remember(ClusterLayout layout)
    {
        (string[] known, string own) = (Remembered(layout), Of(layout));
        if (!known.Contains(own))
        {
            PrivateFile.Write(layout.IdentitiesFile, Encoding.ASCII.GetBytes(string.Join('\n', known.Append(own).TakeLast(RememberedMax))));
        }
    }

    /// <summary>True if two identities have the same machine id, even across a reboot.</summary>
    public static bool IsSameMachine(string one, string other) => one.Split('-')[0] == other.Split('-')[0];

    /// <summary>The network namespace of a process, such as <c>net:[4026531840]</c>; empty when it cannot be seen.</summary>
    public static string NetworkNamespace(int process)
    {
        try
        {
            return Platform.IsLinux ? File.ResolveLinkTarget($"/proc/{process}/ns/net", returnFinalTarget: false)?.Name ?? "" : "";
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return ""; // the process has exited, or belongs to another user
        }
    }

    /// <summary>False only for a process that is known to be in another network namespace.</summary>
    public static bool SharesNetwork(int process) =>
        NetworkNamespace(process) is var other && (other.Length == 0 || other == NetworkNamespace(Environment.ProcessId));

    private static string Read(string file) => File.Exists(file) ? File.ReadAllText(file).Trim() : "";

    private static string Hash(string text) => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)))[..12];
}

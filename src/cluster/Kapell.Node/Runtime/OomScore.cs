using Kapell.Cluster;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>Makes the kernel kill any pod before the processes that run the node. Children inherit the score.</summary>
internal static class OomScore
{
    /// <summary>Gives the score of upstream's kubelet and containerd, where the machine allows that.</summary>
    public static void Protect(IEnumerable<int> processes)
    {
        foreach (int process in HostFacts.MayLowerOomScore() ? processes : [])
        {
            try
            {
                UnsyncedFile.WriteText($"/proc/{process}/oom_score_adj", "-999");
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // The process has exited, or the capability counts only inside a user namespace.
            }
        }
    }
}

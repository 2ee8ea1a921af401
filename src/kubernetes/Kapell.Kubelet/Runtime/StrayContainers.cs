using System.Globalization;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// Kills the containers that still run although containerd has forgotten them, as it does when it starts on a full disk or with an empty
/// database. Otherwise their successors would write to the same volumes.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed partial class StrayContainers(KubeletOptions options, ICgroups cgroups)
{
    private const int KillSignal = 9;

    /// <param name="runtime">All that the runtime knows of the pod. No container of the pod may be starting.</param>
    /// <returns>True if there was a stray, which may not have ended yet.</returns>
    public bool Kill(string uid, RuntimePod runtime)
    {
        string[] known = [.. runtime.Containers.Select(static c => c.Id), .. runtime.Sandboxes.Select(static s => s.Id)];
        int[] strays = [.. CgroupPaths.AllFor(options.CgroupRoot, uid).SelectMany(cgroups.Children)
            .Where(folder => !Array.Exists(known, id => Path.GetFileName(folder).Contains(id, StringComparison.Ordinal)))
            .Where(folder => ProcessesIn(folder).Any(IsOfOwnShim)).SelectMany(ProcessesIn)];
        Array.ForEach(strays, static process => _ = Send(process, KillSignal)); // The next call finds one that has survived.
        return strays.Length > 0;
    }

    /// <summary>True if no container of a pod has a process left, whatever the runtime believes.</summary>
    public bool HaveEnded(string uid, RuntimePod runtime) => !CgroupPaths.AllFor(options.CgroupRoot, uid).SelectMany(cgroups.Children)
        .Where(folder => runtime.Containers.Any(c => Path.GetFileName(folder).Contains(c.Id, StringComparison.Ordinal)))
        .SelectMany(ProcessesIn).Any();

    /// <summary>A process of another PID namespace is listed as 0, which must not be signalled.</summary>
    private static IEnumerable<int> ProcessesIn(string folder) => Read(Path.Combine(folder, "cgroup.procs"))
        .Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(static line => int.Parse(line, CultureInfo.InvariantCulture))
        .Where(static process => process > 0).Concat(CgroupFolder.Children(folder, "*").SelectMany(ProcessesIn));

    /// <returns>Nothing if the process or cgroup has ended.</returns>
    private static string Read(string file)
    {
        try
        {
            return File.ReadAllText(file);
        }
        catch (IOException)
        {
            return "";
        }
    }

    [LibraryImport("libc", EntryPoint = "kill")]
    private static partial int Send(int process, int signal);

    /// <summary>A copy of the cluster on this machine has pods of the same UIDs, but its shims name another socket.</summary>
    private bool IsOfOwnShim(int process)
    {
        string[] afterName = Read($"/proc/{process}/stat").Split(") ")[^1].Split(' ');
        string socket = options.RuntimeEndpoint.Replace("unix://", "", StringComparison.Ordinal);
        return socket.Length > 0 && afterName is [_, string parent, ..] && Read($"/proc/{parent}/cmdline").Split('\0').Contains(socket);
    }
}

using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machines;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>A cluster's containerd shims. Each pod has one, whose command line names its sandbox and containerd's socket.</summary>
internal sealed class Shims(ClusterLayout layout)
{
    private const int KillRoundsMax = 100, ExitRoundsMax = 15;
    private static readonly TimeSpan Round = TimeSpan.FromMilliseconds(20);

    /// <param name="sandbox">The ID of one sandbox; empty for all.</param>
    public IEnumerable<int> List(string sandbox = "")
    {
        foreach (string folder in Directory.GetDirectories("/proc"))
        {
            if (int.TryParse(Path.GetFileName(folder), out int pid) && IsShim(Read(folder + "/cmdline"), sandbox)
                && ClusterMark.IsOf(layout, pid))
            {
                yield return pid;
            }
        }
    }

    /// <summary>Kills shims with all processes of their containers, without containerd.</summary>
    /// <param name="sandbox">The ID of one sandbox; empty for all.</param>
    /// <returns>How many shims there were.</returns>
    public async Task<int> KillAsync(string sandbox, TimeProvider time, CancellationToken stopping)
    {
        // In a pod that shares the host's process IDs, the children of a killed process live on. Their shim adopts them.
        int[] shims = [.. List(sandbox)];
        for (int round = 0; round < KillRoundsMax && shims.SelectMany(Children).ToArray() is { Length: > 0 } children; round++)
        {
            Send(children, Signals.Kill);
            Array.ForEach(children, Thaw);
            await time.DelayAsync(Round, stopping);
        }

        Send(List(sandbox), Signals.Terminate);
        for (int round = 0; round < ExitRoundsMax && List(sandbox).Any(); round++)
        {
            await time.DelayAsync(Round, stopping);
        }

        Send(List(sandbox), Signals.Kill);
        return shims.Length;
    }

    /// <summary>Continues the shims that a signal has stopped. Until then, their pods can neither restart nor end.</summary>
    public void Wake() => Send(List().Where(Signals.IsSuspended), Signals.Continue);

    /// <summary>True if a sandbox has processes, and their network namespace has no <c>eth0</c>.</summary>
    public bool RunsWithoutNetwork(string sandbox)
    {
        string[] devices = [.. List(sandbox).SelectMany(Children).Select(static process => Read($"/proc/{process}/net/dev"))];
        return devices.Length > 0
            && Array.TrueForAll(devices, static list => list.Length > 0 && !list.Contains(" eth0:", StringComparison.Ordinal));
    }

    /// <summary>The sandboxes of the shims of runc, which serves a whole pod with one.</summary>
    public IEnumerable<string> Sandboxes() => List().Select(static pid => Read($"/proc/{pid}/cmdline").Split('\0'))
        .Where(static words => words[0].EndsWith("containerd-shim-runc-v2", StringComparison.Ordinal))
        .SelectMany(static words => words.SkipWhile(static word => word != "-id").Skip(1).Take(1)).Where(CniRecords.IsSandboxId);

    /// <summary>The children of all threads of a process; none if it has ended.</summary>
    public static IEnumerable<int> Children(int pid)
    {
        try
        {
            return Directory.GetDirectories($"/proc/{pid}/task")
                .SelectMany(static thread => Read(thread + "/children").Split(' ', StringSplitOptions.RemoveEmptyEntries))
                .Select(int.Parse);
        }
        catch (IOException)
        {
            return [];
        }
    }

    /// <summary>A killed runc may leave the container frozen that it was signalling. Under cgroup v1, that blocks a kill.</summary>
    private static void Thaw(int process)
    {
        string? cgroup = Read($"/proc/{process}/cgroup").Split('\n').Select(static line => line.Split(':', 3))
            .FirstOrDefault(static fields => fields is [_, "freezer", _])?[2];
        string state = $"/sys/fs/cgroup/freezer{cgroup}/freezer.state";
        try
        {
            if (cgroup is not null && Read(state).StartsWith("FR", StringComparison.Ordinal)) // FREEZING or FROZEN
            {
                UnsyncedFile.WriteText(state, "THAWED");
            }
        }
        catch (IOException) when (!File.Exists(state))
        {
            // The container has ended.
        }
    }

    private static void Send(IEnumerable<int> processes, int signal)
    {
        foreach (int process in processes)
        {
            Signals.Send(process, signal);
        }
    }

    /// <returns>Nothing if the process has ended, or is hidden from this user.</returns>
    private static string Read(string file)
    {
        try
        {
            return File.ReadAllText(file);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return "";
        }
    }

    private bool IsShim(string commandLine, string sandbox) => commandLine.Contains("containerd-shim", StringComparison.Ordinal)
        && commandLine.Contains(layout.ContainerdSocket, StringComparison.Ordinal)
        && commandLine.Contains(sandbox, StringComparison.Ordinal);
}

using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Machines;

/// <summary>
/// A machine's cgroup, in every v1 hierarchy or in the unified v2 hierarchy. It holds all the machine's processes, limits their memory and
/// freezes them together.
/// </summary>
/// <param name="path">The path below each hierarchy's root, such as <c>kapell-lab-NAME/node1</c>.</param>
[SupportedOSPlatform("linux")]
internal sealed class ControlGroup(string path)
{
    private const string Mount = "/sys/fs/cgroup";
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(5);

    public static bool IsVersion2 { get; } = File.Exists(Path.Combine(Mount, "cgroup.controllers"));

    /// <summary>The roots of the cgroup hierarchies, without symbolic links such as <c>cpu</c> to <c>cpu,cpuacct</c>.</summary>
    /// <remarks>An ordinary user has only a delegated scope, if any, which systemd removes after its last process.</remarks>
    private static IReadOnlyList<string> Hierarchies { get; } = FindHierarchies();

    public IReadOnlyList<string> Folders => [.. Hierarchies.Select(h => Path.Combine(h, path))];

    /// <param name="memoryBytes">The memory limit in bytes; 0 for no limit.</param>
    public void Make(long memoryBytes)
    {
        foreach (string root in Hierarchies)
        {
            string folder = root;
            foreach (string part in path.Split('/'))
            {
                if (IsVersion2)
                {
                    // Enable the controllers in each parent cgroup, so that the machine can limit its containers.
                    string controllers = File.ReadAllText(Path.Combine(folder, "cgroup.controllers")).Trim();
                    UnsyncedFile.WriteText(Path.Combine(folder, "cgroup.subtree_control"),
                        string.Join(' ', controllers.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(static c => "+" + c)));
                }

                string parent = folder;
                folder = Path.Combine(folder, part);
                Directory.CreateDirectory(folder);
                foreach (string set in new[] { "cpuset.cpus", "cpuset.mems" }.Where(
                    s => !IsVersion2 && File.Exists(Path.Combine(folder, s))))
                {
                    // A new cgroup v1 cpuset is empty, and no process can run in it: copy the parent's.
                    UnsyncedFile.WriteText(Path.Combine(folder, set), File.ReadAllText(Path.Combine(parent, set)));
                }
            }
        }

        if (memoryBytes > 0)
        {
            UnsyncedFile.WriteText(FileOf("memory", IsVersion2 ? "memory.max" : "memory.limit_in_bytes"), $"{memoryBytes}");
        }
    }

    public async Task FreezeAsync(bool freeze, TimeProvider time, CancellationToken cancellation)
    {
        if (IsVersion2)
        {
            UnsyncedFile.WriteText(FileOf("", "cgroup.freeze"), freeze ? "1" : "0");
            return;
        }

        string state = FileOf("freezer", "freezer.state");
        string wanted = freeze ? "FROZEN" : "THAWED";
        UnsyncedFile.WriteText(state, wanted);
        for (long began = time.GetTimestamp(); (await File.ReadAllTextAsync(state, cancellation)).Trim() != wanted
            && time.GetElapsedTime(began) < Patience;)
        {
            await Task.Delay(Pause, time, cancellation);
        }
    }

    /// <summary>The name of a lab's parent cgroup. Labs share no parent, because one may be removed while another starts.</summary>
    public static string NameOf(string lab) => "kapell-lab-" + lab;

    /// <summary>Deletes the cgroup of a lab or machine, and those that its containers left.</summary>
    public static async Task DeleteAsync(string lab, TimeProvider time, CancellationToken cancellation)
    {
        // Processes that were killed with their lab may take a moment to exit.
        string[] left = [.. Hierarchies.Select(h => Path.Combine(h, NameOf(lab))).Where(Directory.Exists)];
        for (long began = time.GetTimestamp(); left.Any(HasProcesses) && time.GetElapsedTime(began) < Patience;)
        {
            await Task.Delay(Pause, time, cancellation);
        }

        foreach (string folder in left)
        {
            DeleteTree(folder);
        }
    }

    private static string[] FindHierarchies()
    {
        if (UserNamespace.Scope is { } scope)
        {
            return [scope];
        }

        bool isOrdinaryUser = !Environment.IsPrivilegedProcess || (UserNamespace.IsEntered && !UserNamespace.OwnsCgroups);
        if (isOrdinaryUser || !Directory.Exists(Mount))
        {
            return [];
        }

        if (File.ReadAllText("/proc/mounts").Contains($"\nundelegated {Mount} ", StringComparison.Ordinal))
        {
            return [];
        }

        if (IsVersion2)
        {
            return [Mount];
        }

        return [.. Directory.EnumerateDirectories(Mount).Where(static d =>
            new DirectoryInfo(d).LinkTarget is null && Path.GetFileName(d) != "unified" && File.Exists(Path.Combine(d, "cgroup.procs")))];
    }

    private static bool HasProcesses(string folder) =>
        File.ReadAllText(Path.Combine(folder, "cgroup.procs")).Length > 0 || Directory.EnumerateDirectories(folder).Any(HasProcesses);

    private static void DeleteTree(string folder)
    {
        foreach (string child in Directory.EnumerateDirectories(folder))
        {
            DeleteTree(child);
        }

        // A cgroup is removed with a plain rmdir; the kernel removes its control files.
        Directory.Delete(folder);
    }

    private string FileOf(string controller, string file)
    {
        // A cgroup v1 hierarchy may be named after several controllers: cpu,cpuacct.
        string? folder = IsVersion2 ? Folders.ElementAtOrDefault(0)
            : Folders.FirstOrDefault(f => f[(Mount.Length + 1)..].Split('/')[0].Split(',').Contains(controller));
        return folder is not null && File.Exists(Path.Combine(folder, file)) ? Path.Combine(folder, file)
            : throw new ProblemException($"this machine's control groups have no {(controller.Length > 0 ? controller : file)}",
                "leave out the flag or command that needs it");
    }
}

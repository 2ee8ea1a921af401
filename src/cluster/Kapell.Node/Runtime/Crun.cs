namespace Kapell.Node.Runtime;

/// <summary>Checks that the runtime crun can work here. It refuses a machine with controllers in both cgroup v1 and v2.</summary>
internal static class Crun
{
    /// <returns>A warning with the remedy; null if no handler uses crun, or crun can work.</returns>
    public static string? Fault(RuntimeSettings settings, string cgroups = "/sys/fs/cgroup")
    {
        string? handler = settings.Runtimes.FirstOrDefault(static r => Path.GetFileName(r.Program) == "crun").Name;
        string controllers = Path.Combine(cgroups, "unified", "cgroup.controllers");
        if (handler is null || !File.Exists(controllers) || string.IsNullOrWhiteSpace(File.ReadAllText(controllers)))
        {
            return null;
        }

        return $"crun does not support this machine's mix of cgroup v1 and v2, so no pod of the runtime {handler} will start\n"
            + "  next: use runc, or boot with systemd.unified_cgroup_hierarchy=1";
    }
}

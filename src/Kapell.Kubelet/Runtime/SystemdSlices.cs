using System.Globalization;
using Kapell.Kubelet.Files;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// Cgroups as transient slices of systemd. systemd must know their limits, or it resets them when it reloads; the files are written too,
/// for the controllers that it does not manage. // Kubernetes: pkg/kubelet/cm/cgroup_manager_linux.go
/// </summary>
/// <param name="files">The cgroup file system.</param>
/// <param name="unified">The machine has cgroups of version 2.</param>
internal sealed class SystemdSlices(ICgroups files, bool unified, HostPrograms programs) : ICgroups
{
    private const string Infinity = "18446744073709551615";

    /// <summary><c>/kubepods/pod1-2</c> is <c>/kubepods.slice/kubepods-pod1_2.slice</c>: a dash in a slice's name means nesting.</summary>
    public static string PathOf(string path)
    {
        string[] parts = path.Split('/', StringSplitOptions.RemoveEmptyEntries);
        string name = "", result = "";
        foreach (string part in parts)
        {
            name = part.EndsWith(".slice", StringComparison.Ordinal) ? part[..^".slice".Length]
                : (name.Length > 0 ? name + "-" : "") + part.Replace('-', '_');
            result += $"/{name}.slice";
        }

        return result;
    }

    public void Ensure(string path, PodLimits limits)
    {
        string slice = PathOf(path), unit = Path.GetFileName(slice);
        string[] properties = Properties(limits);
        try
        {
            Call("StartTransientUnit", ["ssa(sv)a(sa(sv))", unit, "replace", .. properties, "0"]);
        }
        catch (IOException)
        {
            // The unit exists. Any other cause makes the next call fail too, with systemd's words.
            Call("SetUnitProperties", ["sba(sv)", unit, "true", .. properties]);
        }

        files.Ensure(slice, limits);
    }

    public bool Remove(string path)
    {
        string slice = PathOf(path);
        if (files.Exists(slice))
        {
            Call("StopUnit", ["ss", Path.GetFileName(slice), "replace"]);
        }

        return files.Remove(slice);
    }

    private string[] Properties(PodLimits limits)
    {
        static string Most(long value) => value > 0 ? value.ToString(CultureInfo.InvariantCulture) : Infinity;

        // systemd keeps a quota in whole percent of a CPU.
        long perSecond = limits.CpuQuota <= 0 ? 0
            : Model.ResourceAmounts.Whole(Math.Ceiling(limits.CpuQuota * 100m / ResourceSettings.PeriodMicroseconds) * 10_000);
        string[][] all =
        [
            ["CPUAccounting", "b", "true"], ["MemoryAccounting", "b", "true"], ["TasksAccounting", "b", "true"],
            unified ? ["CPUWeight", "t", Most(limits.CpuWeight)] : ["CPUShares", "t", Most(limits.CpuShares)],
            ["CPUQuotaPerSecUSec", "t", Most(perSecond)], [unified ? "MemoryMax" : "MemoryLimit", "t", Most(limits.MemoryBytes)],
            ["TasksMax", "t", Most(limits.Pids)],
        ];
        return [all.Length.ToString(CultureInfo.InvariantCulture), .. all.SelectMany(static p => p)];
    }

    // Callers write cgroups under a lock, so this waits; systemd answers within milliseconds.
    private void Call(string method, string[] arguments) => programs.RunAsync(
        "busctl", ["call", "org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager", method,
            .. arguments],
        CancellationToken.None).GetAwaiter().GetResult();
}

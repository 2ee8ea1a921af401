using System.Globalization;
using Kapell.Kubelet.Files;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// The systemd cgroup driver: manages cgroups as transient slices. Limits are set through systemd, which would otherwise reset them on a
/// reload, and also written to the files, for the controllers that systemd does not manage.
/// </summary>
/// <remarks>Kubernetes: pkg/kubelet/cm/cgroup_manager_linux.go</remarks>
/// <param name="files">The cgroup file system.</param>
/// <param name="unified">True on cgroup v2.</param>
internal sealed class SystemdSlices(ICgroups files, bool unified, HostPrograms programs) : ICgroups
{
    private const string Infinity = "18446744073709551615";

    /// <summary>
    /// Converts a cgroup path to slices: <c>/kubepods/pod1-2</c> becomes <c>/kubepods.slice/kubepods-pod1_2.slice</c>, because a dash in a
    /// slice's name means nesting.
    /// </summary>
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
            // Assume that the unit already exists. Any other cause also fails the next call, which reports systemd's error.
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

    public IEnumerable<string> Children(string path) => files.Children(PathOf(path));

    private string[] Properties(PodLimits limits)
    {
        static string Most(long value) => value > 0 ? value.ToString(CultureInfo.InvariantCulture) : Infinity;

        // systemd stores a quota in whole percent of a CPU, so round up.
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

    // The busctl call is synchronous because callers hold a lock; systemd answers within milliseconds.
    private void Call(string method, string[] arguments) => programs.RunAsync(
        "busctl", ["call", "org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager", method,
            .. arguments],
        CancellationToken.None).GetAwaiter().GetResult();
}

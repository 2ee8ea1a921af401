using System.Globalization;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Node;

/// <summary>Checks at startup that the machine meets the flags' requirements, and adapts the options to the machine.</summary>
/// <param name="root">The folder that holds <c>proc</c>, <c>sys</c> and <c>run</c>; empty for the real ones.</param>
internal sealed class MachineChecks(ILogger log, string root = "")
{
    // Kubernetes: pkg/kubelet/cm/container_manager_linux.go setupKernelTunables
    private static readonly (string Name, string Value)[] Tunables =
    [
        ("vm.overcommit_memory", "1"), ("vm.panic_on_oom", "0"), ("kernel.panic", "10"), ("kernel.panic_on_oops", "1"),
        ("kernel.keys.root_maxkeys", "1000000"), ("kernel.keys.root_maxbytes", "25000000"),
    ];

    /// <param name="runtimeWantsSystemd">Whether the runtime uses the systemd cgroup driver; null if it does not report its driver.</param>
    /// <exception cref="KubeletStartException">The machine fails a check; the message names the flag.</exception>
    public KubeletOptions Fit(KubeletOptions options, bool? runtimeWantsSystemd)
    {
        Require(!options.RefusesSwap || Lines("/proc/swaps").Length <= 1,
            "this machine has swap: run swapoff -a, or set --fail-swap-on=false");
        Require(!options.RefusesCgroupV1 || File.Exists(root + "/sys/fs/cgroup/cgroup.controllers"),
            "this machine has cgroups of version 1: boot it with version 2, or set --fail-cgroupv1=false");
        string[] wrong = [.. Tunables.Where(t => options.ChecksKernel && !Lines("/proc/sys/" + t.Name.Replace('.', '/')).Contains(t.Value))
            .Select(static t => $"{t.Name}={t.Value}")];
        Require(wrong.Length == 0, $"--protect-kernel-defaults: the kernel has other settings; run sysctl -w {string.Join(' ', wrong)}");
        SetOomScore(options.OomScore);

        bool systemd = runtimeWantsSystemd ?? options.SystemdCgroups;
        if (systemd && !Directory.Exists(root + "/run/systemd/system"))
        {
            Log.Setting(log, "the cgroup driver is cgroupfs, because systemd does not run on this machine");
            systemd = false;
        }

        return options with { SystemdCgroups = systemd, HealthPort = options.HealthPort ?? KubeletOptions.UsualHealthPort };
    }

    private static void Require(bool holds, string message)
    {
        if (!holds)
        {
            throw new KubeletStartException(message);
        }
    }

    private void SetOomScore(int? score)
    {
        try
        {
            if (score is { } value)
            {
                UnsyncedFile.WriteText(root + "/proc/self/oom_score_adj", value.ToString(CultureInfo.InvariantCulture));
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            Log.TaskFailed(log, "setting the kubelet's OOM score", e.Message); // Lowering it needs CAP_SYS_RESOURCE.
        }
    }

    private string[] Lines(string path) => File.Exists(root + path) ? File.ReadAllLines(root + path) : [];
}

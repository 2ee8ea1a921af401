using System.Globalization;
using Kapell.Base;
using Kapell.Kubelet.Model;
using static Kapell.Kubelet.Flags.FlagText;

namespace Kapell.Kubelet.Flags;

/// <summary>The flags for cgroups, reserved resources, and the CPU, memory and topology managers.</summary>
internal sealed class ResourceFlags
{
    private readonly FlagValue<string> _driver, _root, _systemCgroup, _kubeCgroup, _cpus, _cpuPolicy, _memoryPolicy, _topology, _scope;
    private readonly FlagValue<IReadOnlyList<string>> _system, _kube, _enforce, _cpuOptions, _memory, _topologyOptions;
    private readonly FlagValue<TimeSpan> _reconcile;
    private readonly FlagValue<bool> _quota, _oneProcess;

    public ResourceFlags(SettingTable table)
    {
        table.Flags.Group("Cgroups and reserved resources");
        _driver = table.Choice("cgroup-driver", "cgroupDriver", ["cgroupfs", "systemd"],
            "The cgroup driver. A runtime that reports its driver overrides this; without a running systemd it is cgroupfs.");
        _root = table.String("cgroup-root", "cgroupRoot", "", "The parent cgroup of all pods.");
        _quota = table.Bool("cpu-cfs-quota", "cpuCFSQuota", true, "Enforce CPU limits.");
        _oneProcess = table.Bool("single-process-oom-kill", "singleProcessOOMKill", false,
            "With cgroup v2, an OOM kill takes one process instead of the whole container, as it always does with v1.");
        _system = table.List("system-reserved", "systemReserved", [],
            "Resources reserved for the system: cpu=200m,memory=500Mi,ephemeral-storage=1Gi,pid=1000", FieldForm.Pairs);
        _kube = table.List("kube-reserved", "kubeReserved", [], "Resources reserved for Kubernetes components.", FieldForm.Pairs);
        _enforce = table.List("enforce-node-allocatable", "enforceNodeAllocatable", ["pods"],
            "The cgroups that get limits: none, or some of pods, system-reserved and kube-reserved; with -compressible only for CPU.",
            FieldForm.Optional);
        _systemCgroup = table.String("system-reserved-cgroup", "systemReservedCgroup", "", "The cgroup that --system-reserved limits.");
        _kubeCgroup = table.String("kube-reserved-cgroup", "kubeReservedCgroup", "", "The cgroup that --kube-reserved limits.");
        _cpus = table.String("reserved-cpus", "reservedSystemCPUs", "",
            "CPUs kept for the system, such as 0-1; replaces reserved amounts.");

        table.Flags.Group("CPU, memory and topology managers");
        _cpuPolicy = table.Choice("cpu-manager-policy", "cpuManagerPolicy", ["none", "static"],
            "With static, containers of Guaranteed pods that ask for whole CPUs get them exclusively.");
        _cpuOptions = table.List("cpu-manager-policy-options", "cpuManagerPolicyOptions", [],
            "full-pcpus-only=true, strict-cpu-reservation=true; upstream's other options are refused.", FieldForm.Pairs);
        _reconcile = table.Duration("cpu-manager-reconcile-period", "cpuManagerReconcilePeriod", TimeSpan.FromSeconds(10),
            "How often containers are given the current pool of shared CPUs.");
        _memoryPolicy = table.Choice("memory-manager-policy", "memoryManagerPolicy", ["None", "Static"],
            "With Static, containers of Guaranteed pods get their memory from as few NUMA nodes as possible.");
        _memory = table.List("reserved-memory", "reservedMemory", [],
            "Reserved memory plus the hard eviction threshold, by NUMA node: 0:memory=1Gi,1:memory=1Gi", FieldForm.NumaMemory);
        _topology = table.Choice("topology-manager-policy", "topologyManagerPolicy",
            ["none", "best-effort", "restricted", "single-numa-node"], "How strictly CPUs, memory and devices share NUMA nodes.");
        _scope = table.Choice("topology-manager-scope", "topologyManagerScope", ["container", "pod"], "The unit of NUMA alignment.");
        _topologyOptions = table.List("topology-manager-policy-options", "topologyManagerPolicyOptions", [],
            "max-allowable-numa-nodes=8, up to 16; upstream's other options are refused.", FieldForm.Pairs);
    }

    public KubeletOptions Apply(KubeletOptions options)
    {
        Dictionary<string, decimal> system = Amounts("system-reserved", _system.Value), kube = Amounts("kube-reserved", _kube.Value);
        Dictionary<string, decimal> reserved = system.Concat(kube).GroupBy(static p => p.Key)
            .ToDictionary(static g => g.Key, static g => g.Sum(static p => p.Value), StringComparer.Ordinal);
        Require(CpuList.TryParse(_cpus.Value, out int[] cpus), $"--reserved-cpus={_cpus.Value} is not a list of CPUs such as 0-1,4");
        if (cpus.Length > 0)
        {
            reserved["cpu"] = cpus.Length;
        }

        string? level = _enforce.Value.FirstOrDefault(static l => l is not
            ("none" or "pods" or "system-reserved" or "kube-reserved" or "system-reserved-compressible" or "kube-reserved-compressible"));
        Require(level is null, $"--enforce-node-allocatable: \"{level}\" is not one of none, pods, system-reserved, kube-reserved");
        Require(!_enforce.Value.Contains("none") || _enforce.Value.Count == 1, "--enforce-node-allocatable: none must stand alone");
        Require(_cpuPolicy.Value == "none" || reserved.GetValueOrDefault("cpu") > 0,
            "--cpu-manager-policy=static needs reserved CPU, or the shared pool could become empty: set --reserved-cpus");
        string root = ("/" + _root.Value.TrimStart('/')).TrimEnd('/'); // as upstream, a relative path begins at the hierarchy's root
        return options with
        {
            SystemdCgroups = _driver.Value == "systemd", CgroupRoot = root, CpuQuota = _quota.Value,
            OomKillsOneProcess = _oneProcess.Value, Reserved = reserved, LimitsPods = _enforce.Value.Contains("pods"),
            ReservedCgroups = [.. Enforced("system-reserved", _systemCgroup.Value, system),
                .. Enforced("kube-reserved", _kubeCgroup.Value, kube)],
            Allocation = Allocation(cpus, reserved.GetValueOrDefault("cpu")),
        };
    }

    private IEnumerable<ReservedCgroup> Enforced(string level, string cgroup, Dictionary<string, decimal> amounts)
    {
        bool all = _enforce.Value.Contains(level);
        if (!all && !_enforce.Value.Contains(level + "-compressible"))
        {
            return [];
        }

        Require(cgroup.StartsWith('/'), $"--enforce-node-allocatable={level} needs --{level}-cgroup, an absolute name");
        return [new ReservedCgroup(cgroup, amounts.GetValueOrDefault("cpu"), all ? amounts.GetValueOrDefault("memory") : 0,
            all ? amounts.GetValueOrDefault("pid") : 0)];
    }

    private AllocationSettings Allocation(int[] reservedCpus, decimal reservedCpu)
    {
        Dictionary<string, string> cpu =
            Options("cpu-manager-policy-options", _cpuOptions.Value, "full-pcpus-only", "strict-cpu-reservation");
        Require(cpu.Values.All(static v => v is "true" or "false"), "--cpu-manager-policy-options: each option is true or false");
        string nodes = Options("topology-manager-policy-options", _topologyOptions.Value, "max-allowable-numa-nodes")
            .GetValueOrDefault("max-allowable-numa-nodes", "8");
        Require(int.TryParse(nodes, CultureInfo.InvariantCulture, out int nodesMax) && nodesMax is >= 8 and <= 16,
            $"max-allowable-numa-nodes={nodes} is not a number from 8 to 16");
        Dictionary<int, decimal> memory = [];
        foreach (string item in _memory.Value)
        {
            string[] parts = item.Split([':', '=']);
            memory[parts is [_, "memory", _] && int.TryParse(parts[0], NumberStyles.None, CultureInfo.InvariantCulture, out int node) ? node
                : throw new FlagException($"--reserved-memory: \"{item}\" is not NODE:memory=AMOUNT; huge pages are not offered")] =
                Amount("reserved-memory", parts[2]);
        }

        return new AllocationSettings
        {
            StaticCpus = _cpuPolicy.Value == "static", ReservedCpus = reservedCpus,
            ReservedCpuCount = (int)Math.Clamp(Math.Ceiling(reservedCpu), 0, int.MaxValue),
            WholeCoresOnly = cpu.GetValueOrDefault("full-pcpus-only") == "true",
            StrictReservation = cpu.GetValueOrDefault("strict-cpu-reservation") == "true",
            ReconcileEvery = Positive("cpu-manager-reconcile-period", _reconcile.Value), StaticMemory = _memoryPolicy.Value == "Static",
            ReservedMemory = memory, TopologyPolicy = _topology.Value, AlignsPods = _scope.Value == "pod", NumaNodesMax = nodesMax,
        };
    }

    private static Dictionary<string, string> Options(string flag, IEnumerable<string> items, params string[] known)
    {
        Dictionary<string, string> options = Pairs(flag, items);
        string? other = options.FirstOrDefault(o => !known.Contains(o.Key) && o.Value != "false").Key;
        Require(other is null, $"--{flag}: {other} is refused: this kubelet has only {string.Join(" and ", known)}");
        return options;
    }
}

using System.Net;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Usage;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Simulation;

/// <summary>
/// A node without containers, cgroups or network: give it to <see cref="KubeletCommand"/> and a whole kubelet runs in this process, as
/// anybody, on any clock. It outlives the kubelet, as a container runtime does: a second kubelet finds the pods of the first.
/// </summary>
public sealed class SimulatedNode : NodeHost
{
    private readonly SimulatedRuntime _runtime;

    /// <param name="podRange">Pods get their addresses from this range, such as 10.244.3.0/24; each node needs its own.</param>
    public SimulatedNode(SimulationRules rules, IPNetwork podRange, TimeProvider time) =>
        _runtime = new SimulatedRuntime(rules, podRange, time);

    /// <summary>Calls that are to fail or hang; none at first.</summary>
    public RuntimeFaults Faults { get; } = new();

    public decimal Cpus { get; init; } = 64;

    public decimal MemoryBytes { get; init; } = 256L << 30;

    /// <summary>What a test says is left; a signal that is not there is no trouble.</summary>
    internal Dictionary<string, NodeSignal> Left { get; } = new(StringComparer.Ordinal);

    internal override IReadOnlyDictionary<string, NodeSignal> Signals(KubeletOptions options, string imageFolder) => Left;

    internal override CriClient Connect(KubeletOptions options, TimeProvider time) =>
        new(Faults.Around(_runtime), SimulatedRuntime.Name, time);

    internal override MachineInfo Look(KubeletOptions options) => new()
    {
        Cpus = Cpus, MemoryBytes = MemoryBytes, StorageBytes = 1L << 40, OomScoreMin = -1000, MachineId = options.NodeName,
        BootId = options.NodeName,
        KernelVersion = SimulatedRuntime.Name, OsImage = SimulatedRuntime.Name,
    };

    internal override ICgroups Cgroups(KubeletOptions options, TimeProvider time) => new NoCgroups();

    internal override IHandlers Handlers(CriClient cri, TimeProvider time) => new SimulatedHandlers(_runtime, new Handlers(cri, time));

    internal override bool HasAppArmor() => true;

    internal override IHostFiles Files() => new NoHostFiles();

    internal override NodeUsage Usage(IReadOnlyList<ContainerUsage> containers)
    {
        double used = containers.Sum(c => c.WorkingSetBytes);
        return new NodeUsage(containers.Sum(c => c.CpuSeconds), used, (double)MemoryBytes - used);
    }

    private sealed class NoHostFiles : IHostFiles
    {
        public void MountMemory(string target, string options)
        {
            // The folder itself will do: nothing in it is secret.
        }

        public Task MountAsync(string type, string source, string target, IReadOnlyList<string> options, CancellationToken cancellation) =>
            Task.CompletedTask;

        public void Bind(SafeFileHandle source, string target)
        {
            // No container looks.
        }

        public void UnmountAll(string path)
        {
            // Nothing is ever mounted.
        }

        public void ChangeOwner(SafeFileHandle file, int user, int group)
        {
            // Only a superuser may.
        }
    }

    private sealed class NoCgroups : ICgroups
    {
        public void Ensure(string path, PodLimits limits)
        {
            // Nothing runs that could be limited.
        }

        public bool Remove(string path) => true;
    }
}

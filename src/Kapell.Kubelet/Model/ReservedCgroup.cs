namespace Kapell.Kubelet.Model;

/// <summary>A cgroup of the machine's own services that is held to what was reserved for them; 0 sets no limit.</summary>
internal sealed record ReservedCgroup(string Path, decimal Cpu, decimal MemoryBytes, decimal Pids);

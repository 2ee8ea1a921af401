namespace Kapell.Kubelet.Model;

/// <summary>The cgroup of the system's or Kubernetes' daemons, limited to the resources reserved for them; 0 sets no limit.</summary>
internal sealed record ReservedCgroup(string Path, decimal Cpu, decimal MemoryBytes, decimal Pids);

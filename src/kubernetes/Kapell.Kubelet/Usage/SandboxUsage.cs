namespace Kapell.Kubelet.Usage;

/// <summary>The usage of a pod's sandbox, whose network counters are those of the whole pod.</summary>
internal sealed record SandboxUsage(
    string Id, string Pod, string Namespace, string Image, string Cgroup, CgroupUsage? Kernel, IReadOnlyList<NetworkUsage> Network);

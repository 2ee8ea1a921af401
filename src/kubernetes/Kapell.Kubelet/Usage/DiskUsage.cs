namespace Kapell.Kubelet.Usage;

/// <summary>How much a cgroup has read from one disk and written to it.</summary>
internal sealed record DiskUsage(string Device, long ReadBytes, long Reads, long WrittenBytes, long Writes);

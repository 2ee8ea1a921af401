namespace Kapell.Kubelet.Usage;

/// <summary>The capacity and usage of a file system. Blocks reserved for root are neither available nor used.</summary>
internal sealed record FileSystemUsage(long AvailableBytes, long CapacityBytes, long UsedBytes, long InodesFree, long Inodes);

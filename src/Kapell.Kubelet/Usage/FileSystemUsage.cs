namespace Kapell.Kubelet.Usage;

/// <summary>The size of a file system and what is left of it. Blocks that only root may use are neither available nor used.</summary>
internal sealed record FileSystemUsage(long AvailableBytes, long CapacityBytes, long UsedBytes, long InodesFree, long Inodes);

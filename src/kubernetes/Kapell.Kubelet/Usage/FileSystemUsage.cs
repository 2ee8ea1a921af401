using System.Runtime.Versioning;

namespace Kapell.Kubelet.Usage;

/// <summary>The capacity and usage of a file system. Blocks reserved for root are neither available nor used.</summary>
internal sealed record FileSystemUsage(long AvailableBytes, long CapacityBytes, long UsedBytes, long InodesFree, long Inodes)
{
    /// <summary>Measures the file system that holds a path; null if that fails.</summary>
    [SupportedOSPlatform("linux")]
    public static FileSystemUsage? Of(string path) => Native.Room(path) is { } room
        ? new FileSystemUsage((long)room.BytesFree, (long)room.Bytes, (long)room.BytesUsed, (long)room.FilesFree, (long)room.Files)
        : null;
}

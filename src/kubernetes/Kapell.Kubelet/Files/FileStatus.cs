namespace Kapell.Kubelet.Files;

/// <summary>The values of the S_IFMT bits of a mode.</summary>
internal enum FileType
{
    Pipe = 0x1000,
    CharacterDevice = 0x2000,
    Folder = 0x4000,
    BlockDevice = 0x6000,
    Regular = 0x8000,
    Link = 0xA000,
    Socket = 0xC000,
}

/// <summary>A time since 1970. A file's time has a wider range and a finer resolution than <see cref="DateTimeOffset"/>.</summary>
internal readonly record struct FileTime(long Seconds, int Nanoseconds)
{
    public const long NanosecondsPerSecond = 1_000_000_000;
}

/// <summary>The part of an inode that a copy keeps.</summary>
/// <param name="Mode">The twelve permission bits.</param>
/// <param name="Device">The dev_t of a device file.</param>
internal readonly record struct FileMetadata(
    FileType Type, int Mode, uint User, uint Group, FileTime Accessed, FileTime Modified, long Device = 0);

/// <summary>Identifies an inode.</summary>
/// <param name="Birth">A hash of the creation time, because inode numbers are reused; 0 if the file system has none.</param>
internal readonly record struct FileIdentity(ulong Inode, uint Device, int Birth);

/// <summary>The result of statx.</summary>
/// <param name="Mount">The mount ID; 0 on kernels before 5.8.</param>
/// <param name="Changed">The inode's last change (ctime), in nanoseconds since 1970. No program can set it.</param>
internal readonly record struct FileStatus(FileMetadata Metadata, FileIdentity Identity, long Length, int Links, ulong Mount, long Changed);

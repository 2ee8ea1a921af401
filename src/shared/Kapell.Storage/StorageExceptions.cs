namespace Kapell.Storage;

/// <summary>
/// A disk operation failed. It is never retried: the kernel may have dropped the dirty pages and report success the next time (as
/// PostgreSQL learned in 2018). The process must stop and replay its log.
/// </summary>
public sealed class DiskFailedException(string path, string operation, Exception? cause)
    : IOException($"{operation} of {path} failed: {cause?.Message ?? "the device reported an error"}; what is not on the disk cannot be "
        + "acknowledged, so this process stops: check the device (dmesg), then start again", cause)
{
    /// <summary>The file or directory on which the operation failed.</summary>
    public string Path { get; } = path;
}

/// <summary>The disk is full, or the disk quota is exceeded.</summary>
public sealed class DiskFullException(string path, string operation)
    : IOException($"{operation} of {path} failed: no space left on the device; free space, then start again")
{
    /// <summary>The file or directory on which the operation failed.</summary>
    public string Path { get; } = path;
}

/// <summary>
/// A log segment or checkpoint is damaged by more than a torn last write. Acknowledged data may be lost, so the member refuses to start.
/// </summary>
public sealed class CorruptLogException(string file, long offset, string reason)
    : IOException($"{file} is damaged at offset {offset}: {reason}. Do not delete it. If the cluster has other members, remove this "
        + "member, empty its data directory and add it anew; otherwise restore the newest snapshot you have saved")
{
    /// <summary>The path of the damaged file.</summary>
    public string File { get; } = file;

    /// <summary>The byte offset of the damage.</summary>
    public long Offset { get; } = offset;

    /// <summary>The description of the damage, without path or advice.</summary>
    public string Reason { get; } = reason;
}

/// <summary>A log segment or checkpoint has a format version that this program does not know. The file is not damaged.</summary>
public sealed class UnknownFormatException(string file, uint version, uint known)
    : IOException($"{file} has format version {version}, and this program knows only {known}: it was written by a newer version of Kapell. "
        + "Start that version again; nothing was changed")
{
    /// <summary>The format version found in the file.</summary>
    public uint Version { get; } = version;
}

/// <summary>The data directory is locked by another process.</summary>
public sealed class DirectoryLockedException(string directory, string holder)
    : IOException($"the data directory {directory} is in use by {holder}: stop that first, or choose another directory");

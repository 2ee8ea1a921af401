namespace Kapell.Storage;

/// <summary>
/// The file system as the store uses it; synchronous, because its callers have dedicated threads. Creating, renaming or deleting a file is
/// durable only after <see cref="SyncDirectory"/>, and written data only after <see cref="IDiskFile.Flush"/>. Failures are
/// <see cref="DiskFullException"/> and <see cref="DiskFailedException"/>. Thread-safe; a file may have many readers, but one writer.
/// </summary>
public interface IDisk
{
    /// <summary>Creates the directory and its parents, accessible to the owner only; does nothing if it exists.</summary>
    void CreateDirectory(string path);

    /// <summary>The names (not paths) of the files in a directory, in ordinal order.</summary>
    IReadOnlyList<string> List(string directory);

    /// <summary>Opens or creates a file.</summary>
    IDiskFile Open(string path, DiskOpen mode);

    /// <summary>Renames a file atomically, replacing any file at the target.</summary>
    void Rename(string from, string to);

    /// <summary>Deletes a file; does nothing if it does not exist.</summary>
    void Delete(string path);

    /// <summary>Flushes a directory (fsync), which makes the creation, renaming and deletion of its files durable.</summary>
    void SyncDirectory(string path);

    /// <summary>Creates a file that occupies this many bytes on disk. The default implementation writes zeros.</summary>
    void Allocate(string path, long bytes)
    {
        using IDiskFile file = Open(path, DiskOpen.Create);
        byte[] zeros = new byte[Math.Min(bytes, 1 << 20)];
        for (long at = 0; at < bytes; at += zeros.Length)
        {
            file.Write(at, zeros.AsSpan(0, (int)Math.Min(zeros.Length, bytes - at)));
        }
    }

    /// <summary>The available bytes on the file system that holds the directory.</summary>
    long FreeBytes(string directory);
}

/// <summary>The mode in which <see cref="IDisk.Open"/> opens a file.</summary>
public enum DiskOpen
{
    /// <summary>Opens an existing file for reading.</summary>
    Read,

    /// <summary>Opens an existing file for reading and writing.</summary>
    ReadWrite,

    /// <summary>Creates an empty file, or truncates an existing one.</summary>
    Create,
}

/// <summary>An open file, addressed by offset. After a failed write or flush its content is undefined and it must not be used.</summary>
public interface IDiskFile : IDisposable
{
    /// <summary>The length of the file in bytes.</summary>
    long Length { get; }

    /// <summary>Reads at the offset and returns the number of bytes; fewer than the buffer holds only at the end of the file.</summary>
    int Read(long offset, Span<byte> buffer);

    /// <summary>Fills the buffer from the page cache; false if that would wait for the device, or the system cannot tell.</summary>
    bool TryReadCached(long offset, Span<byte> buffer) => false;

    /// <summary>Writes at the offset, extending the file if necessary. The data is durable only after <see cref="Flush"/>.</summary>
    void Write(long offset, ReadOnlySpan<byte> bytes);

    /// <summary>Truncates the file, or extends it with zeros.</summary>
    void SetLength(long length);

    /// <summary>
    /// Writes a range back from the page cache and waits for it, without making it durable. This keeps the later <see cref="Flush"/> short,
    /// because a large flush stalls those of other files. A failure counts as a failed flush.
    /// </summary>
    void WriteBack(long offset, long length);

    /// <summary>Makes all written data and the file's length durable.</summary>
    void Flush();

    /// <summary>
    /// Makes only this range durable. The range must have been written and flushed before, so that overwriting it changes no file system
    /// metadata.
    /// </summary>
    void FlushContent(long offset, long length);
}

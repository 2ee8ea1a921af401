namespace Kapell.Storage;

/// <summary>Base class for disk decorators: delegates every call to another disk.</summary>
public abstract class PassThroughDisk(IDisk disk) : IDisk
{
    /// <inheritdoc/>
    public void CreateDirectory(string path) => disk.CreateDirectory(path);

    /// <inheritdoc/>
    public IReadOnlyList<string> List(string directory) => disk.List(directory);

    /// <inheritdoc/>
    public IDiskFile Open(string path, DiskOpen mode) => Wrap(disk.Open(path, mode));

    /// <inheritdoc/>
    public void Rename(string from, string to) => disk.Rename(from, to);

    /// <inheritdoc/>
    public void Delete(string path) => disk.Delete(path);

    /// <inheritdoc/>
    public virtual void SyncDirectory(string path) => disk.SyncDirectory(path);

    /// <inheritdoc/>
    public void Allocate(string path, long bytes) => disk.Allocate(path, bytes);

    /// <inheritdoc/>
    public long FreeBytes(string directory) => disk.FreeBytes(directory);

    /// <summary>Decorates a file that the inner disk has opened.</summary>
    protected abstract IDiskFile Wrap(IDiskFile file);

    /// <summary>Base class for file decorators: delegates every call to another file.</summary>
    protected abstract class PassThroughFile(IDiskFile file) : IDiskFile
    {
        /// <inheritdoc/>
        public long Length => file.Length;

        /// <inheritdoc/>
        public int Read(long offset, Span<byte> buffer) => file.Read(offset, buffer);

        bool IDiskFile.TryReadCached(long offset, Span<byte> buffer) => file.TryReadCached(offset, buffer);

        /// <inheritdoc/>
        public virtual void Write(long offset, ReadOnlySpan<byte> bytes) => file.Write(offset, bytes);

        /// <inheritdoc/>
        public virtual void SetLength(long length) => file.SetLength(length);

        /// <inheritdoc/>
        public virtual void WriteBack(long offset, long length) => file.WriteBack(offset, length);

        /// <inheritdoc/>
        public virtual void Flush() => file.Flush();

        /// <inheritdoc/>
        public virtual void FlushContent(long offset, long length) => file.FlushContent(offset, length);

        /// <inheritdoc/>
        public void Dispose()
        {
            file.Dispose();
            GC.SuppressFinalize(this);
        }
    }
}

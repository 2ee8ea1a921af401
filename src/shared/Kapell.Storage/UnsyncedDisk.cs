namespace Kapell.Storage;

/// <summary>
/// A disk decorator that skips every flush, for tests that start many throwaway stores. A power loss can lose anything; killing the process
/// loses nothing.
/// </summary>
/// <remarks>etcd: --unsafe-no-fsync</remarks>
public sealed class UnsyncedDisk(IDisk disk) : PassThroughDisk(disk)
{
    /// <inheritdoc/>
    public override void SyncDirectory(string path)
    {
        // Skipped on purpose: directories are never flushed.
    }

    /// <inheritdoc/>
    protected override IDiskFile Wrap(IDiskFile file) => new UnsyncedFile(file);

    private sealed class UnsyncedFile(IDiskFile file) : PassThroughFile(file)
    {
        public override void WriteBack(long offset, long length)
        {
            // Write-back only shortens a later flush, and this disk never flushes.
        }

        public override void Flush()
        {
            // Skipped on purpose: files are never flushed.
        }

        public override void FlushContent(long offset, long length)
        {
            // Skipped on purpose: files are never flushed.
        }
    }
}

namespace Kapell.Storage;

/// <summary>A disk decorator that releases reserved space when the disk is full, and then retries the failed write.</summary>
/// <param name="giveUp">Releases the reserve; returns false if there was none, so that a retry cannot succeed.</param>
public sealed class ReservingDisk(IDisk disk, Func<bool> giveUp) : PassThroughDisk(disk)
{
    /// <inheritdoc/>
    protected override IDiskFile Wrap(IDiskFile file) => new ReservingFile(file, giveUp);

    private sealed class ReservingFile(IDiskFile file, Func<bool> giveUp) : PassThroughFile(file)
    {
        public override void Write(long offset, ReadOnlySpan<byte> bytes)
        {
            try
            {
                base.Write(offset, bytes);
            }
            catch (DiskFullException) when (giveUp())
            {
                base.Write(offset, bytes); // No part of the failed write was acknowledged, so repeat all of it.
            }
        }

        public override void SetLength(long length)
        {
            try
            {
                base.SetLength(length);
            }
            catch (DiskFullException) when (giveUp())
            {
                base.SetLength(length);
            }
        }
    }
}

using Kapell.Storage;

namespace Kapell.Sim.World;

/// <summary>A disk that answers a failed write-back with a flush, which succeeds without the lost pages.</summary>
internal sealed class RetryingDisk(IDisk disk) : PassThroughDisk(disk)
{
    protected override IDiskFile Wrap(IDiskFile file) => new RetryingFile(file);

    private sealed class RetryingFile(IDiskFile file) : PassThroughFile(file)
    {
        public override void WriteBack(long offset, long length)
        {
            try
            {
                base.WriteBack(offset, length);
            }
            catch (DiskFailedException)
            {
                Flush();
            }
        }
    }
}

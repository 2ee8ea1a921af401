using Kapell.Storage;

namespace Kapell.Sim.World;

/// <summary>A disk that acknowledges flushes without performing them.</summary>
internal sealed class LyingDisk(IDisk disk) : PassThroughDisk(disk)
{
    protected override IDiskFile Wrap(IDiskFile file) => new LyingFile(file);

    private sealed class LyingFile(IDiskFile file) : PassThroughFile(file)
    {
        // The first flush is real, so that a crash loses acknowledged records rather than the whole file.
        private bool _headKept;

        public override void Flush()
        {
            if (!_headKept)
            {
                _headKept = true;
                base.Flush();
            }
        }

        public override void FlushContent(long offset, long length)
        {
            // Content flushes are skipped too.
        }
    }
}

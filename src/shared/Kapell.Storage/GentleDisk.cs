namespace Kapell.Storage;

/// <summary>Deletes large files in throttled steps, so that other disk I/O is not stalled.</summary>
public static class GentleDisk
{
    /// <summary>A suitable pause between two steps of a deletion; the file system does most of each step's work asynchronously.</summary>
    public static readonly TimeSpan RestOfDeletion = TimeSpan.FromMilliseconds(20);

    private const long StepBytes = 2 << 20;

    /// <summary>
    /// Deletes a file by truncating it step by step, because freeing gigabytes at once stalls other I/O on the file system. A crash leaves
    /// a truncated file, so first rename it to a name that is never read.
    /// </summary>
    /// <param name="rest">Called after each step, to pause. An exception from it aborts the deletion.</param>
    public static void DeleteInSteps(this IDisk disk, string path, Action rest)
    {
        using (IDiskFile file = disk.Open(path, DiskOpen.ReadWrite))
        {
            // Truncate to multiples of the step: if a file ends within a block, the file system must read that block to zero its tail.
            for (long length = file.Length; length > StepBytes;)
            {
                length = (length - 1) / StepBytes * StepBytes;
                file.SetLength(length);
                rest();
            }
        }

        disk.Delete(path);
    }
}

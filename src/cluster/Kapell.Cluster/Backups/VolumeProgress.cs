using Kapell.Base;
using Kapell.Kubelet.Trees;

namespace Kapell.Cluster.Backups;

/// <summary>Counts the files and bytes of one volume after another, and reports them every five seconds.</summary>
/// <param name="say">Null: nothing is reported.</param>
internal sealed class VolumeProgress(TimeProvider time, Action<string>? say)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);
    private long? _reported;

    /// <param name="activity">The start of each line, such as "saving pvc-1".</param>
    public IEnumerable<TreeEntry> Follow(string activity, IEnumerable<TreeEntry> entries, CancellationToken stopping)
    {
        long files = 0, bytes = 0;
        foreach (TreeEntry entry in entries)
        {
            files += entry is FileEntry or HardLink ? 1 : 0;
            Report();
            yield return entry.WithContent(Count);
        }

        IEnumerable<Extent> Count(IEnumerable<Extent> content)
        {
            foreach (Extent extent in content)
            {
                bytes += extent.Data.Length;
                Report();
                yield return extent;
            }
        }

        void Report()
        {
            stopping.ThrowIfCancellationRequested();
            if (say is not null && time.GetElapsedTime(_reported ??= time.GetTimestamp()) >= Interval)
            {
                _reported = time.GetTimestamp();
                say(VisibleText.Line($"{activity}: {CountedNoun.Of(files, "file")}, {bytes >> 20} MiB so far"));
            }
        }
    }
}

using Kapell.Storage.Backups;

namespace Kapell.Story.History;

/// <summary>The history files that a question about a period reads, as indexes. <paramref name="First"/> begins with a snapshot.</summary>
internal readonly record struct FileRange(int First, int Last)
{
    public static FileRange Of(IReadOnlyList<HistoryFile> files, DateTimeOffset since, DateTimeOffset until, DateTimeOffset now)
    {
        (int Index, DateTimeOffset? At)[] snapshots = [.. files.Select(static (f, i) => (i, f.Complete)).Where(s => s.Complete.HasValue)];
        bool wasSetBack = snapshots.Zip(snapshots.Skip(1)).Any(static pair => pair.First.At - pair.Second.At > Timeline.StepMax);
        bool IsPast(DateTimeOffset moment) => now - moment > Timeline.StepMax;
        if (!wasSetBack || !IsPast(since))
        {
            int found = Timeline.Find([.. snapshots.Select(static s => s.At!.Value)], since);
            return new FileRange(found < 0 ? 0 : snapshots[found].Index, files.Count - 1);
        }

        // The records of a slow clock look older than those written before them, so a moment belongs to the nearest earlier block.
        (DateTimeOffset At, int File)[] blocks = [.. files.SelectMany(static (f, i) => f.BlockTimes().Select(at => (at, i)))];
        int FileAt(DateTimeOffset moment) => blocks.Where(b => b.At <= moment).DefaultIfEmpty().Max().File;
        int[] touched = [FileAt(since), .. blocks.Where(b => b.At > since && b.At <= until).Select(static b => b.File)];
        int earliest = touched.Min();
        int first = snapshots.LastOrDefault(s => s.Index <= earliest && s.At <= since).Index;
        return new FileRange(first, IsPast(until) ? touched.Max() : files.Count - 1);
    }
}

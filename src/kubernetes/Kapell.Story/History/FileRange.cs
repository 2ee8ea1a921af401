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

        (DateTimeOffset At, int File)[] blocks = [.. files.SelectMany(static (f, i) => f.BlockTimes().Select(at => (at, i)))];
        int[] touched = [FileAt(blocks, since, now), .. blocks.Where(b => b.At > since && b.At <= until).Select(static b => b.File)];
        int earliest = touched.Min();
        int first = snapshots.LastOrDefault(s => s.Index <= earliest && s.At <= since).Index;
        return new FileRange(first, IsPast(until) ? touched.Max() : files.Count - 1);
    }

    /// <summary>Returns the file that was being written at a moment which the clock may have passed twice.</summary>
    private static int FileAt((DateTimeOffset At, int File)[] blocks, DateTimeOffset moment, DateTimeOffset now)
    {
        int latest = Array.FindLastIndex(blocks, b => b.At <= moment);
        if (latest < 0)
        {
            return 0;
        }

        // A clock that was slow passes the moment in a jump as long as its fall. One that was fast, and is set right, runs through it.
        int nearest = Array.LastIndexOf(blocks, blocks.Where(b => b.At <= moment).Max());
        TimeSpan fall = blocks[nearest].At - blocks.Take(nearest..(latest + 1)).Min().At;
        TimeSpan step = (latest + 1 < blocks.Length ? blocks[latest + 1].At : now) - blocks[latest].At;
        return blocks[step < fall ? latest : nearest].File;
    }
}

using System.Globalization;
using Kapell.Storage;

namespace Kapell.Story.History;

/// <summary>
/// One history file: a snapshot of all objects at its start, then all changes until the next file, so that readers need no older file. The
/// file name is its start time in Unix milliseconds.
/// </summary>
internal sealed record HistoryFile(string Path, DateTimeOffset Begin)
{
    /// <summary>The file extension; its number is the version of the block format.</summary>
    private const string Ending = ".history1";

    private const string CompleteEnding = ".complete";

    /// <summary>The path of the marker file that is created once the initial snapshot is complete.</summary>
    private string CompleteMark => Path + CompleteEnding;

    public long Bytes => new FileInfo(Path).Length;

    public static HistoryFile New(string folder, DateTimeOffset now)
    {
        string name = now.ToUnixTimeMilliseconds().ToString("D15", CultureInfo.InvariantCulture);
        return new HistoryFile(System.IO.Path.Combine(folder, name + Ending), now);
    }

    /// <summary>Lists history files of other format versions, which this program cannot read.</summary>
    public static IEnumerable<string> Foreign(string folder) => Directory.EnumerateFiles(folder, "*.history*")
        .Where(static f => !f.EndsWith(Ending, StringComparison.Ordinal) && !f.EndsWith(Ending + CompleteEnding, StringComparison.Ordinal));

    /// <summary>Lists a folder's history files, oldest first.</summary>
    public static IReadOnlyList<HistoryFile> All(string folder) => !Directory.Exists(folder) ? [] :
    [
        .. Directory.EnumerateFiles(folder, "*" + Ending).Order(StringComparer.Ordinal)
            .Select(static f => (File: f, Begin: TimeOf(System.IO.Path.GetFileNameWithoutExtension(f))))
            .Where(static f => f.Begin is not null).Select(static f => new HistoryFile(f.File, f.Begin!.Value)),
    ];

    /// <summary>The time at which the initial snapshot was complete; null while it is incomplete.</summary>
    public DateTimeOffset? Complete => File.Exists(CompleteMark) ? TimeOf(File.ReadAllText(CompleteMark)) : null;

    public void MarkComplete(DateTimeOffset now) =>
        UnsyncedFile.WriteText(CompleteMark, now.ToUnixTimeMilliseconds().ToString(CultureInfo.InvariantCulture));

    public void Delete()
    {
        File.Delete(CompleteMark);
        File.Delete(Path);
    }

    public FileStream Open() => new(Path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);

    /// <param name="wants">A filter on block headers that skips irrelevant blocks.</param>
    public IEnumerable<IBlock> Blocks(Func<BlockHead, bool> wants)
    {
        using FileStream file = Open();
        for (long position = 0; BlockHead.Read(file) is { } head; position = file.Position += head.Bytes)
        {
            if (wants(head))
            {
                yield return new StoredBlock(this, position, head.Last);
            }
        }
    }

    private static DateTimeOffset? TimeOf(string text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long time)
            && time <= DateTimeOffset.MaxValue.ToUnixTimeMilliseconds()
            ? DateTimeOffset.FromUnixTimeMilliseconds(time) : null;
}

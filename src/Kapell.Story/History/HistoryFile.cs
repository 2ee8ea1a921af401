using System.Globalization;

namespace Kapell.Story.History;

/// <summary>
/// One file of the history. It holds every object that was there when it began, and all that changed until the next file, so that no reader
/// needs an older one. Its name is the time of its beginning.
/// </summary>
internal sealed record HistoryFile(string Path, DateTimeOffset Begin)
{
    /// <summary>The number belongs to the format of the blocks.</summary>
    private const string Ending = ".history1";

    private const string CompleteEnding = ".complete";

    /// <summary>An empty file beside this one: every object that was there at the beginning is written down.</summary>
    private string CompleteMark => Path + CompleteEnding;

    public long Bytes => new FileInfo(Path).Length;

    public static HistoryFile New(string folder, DateTimeOffset now)
    {
        string name = now.ToUnixTimeMilliseconds().ToString("D15", CultureInfo.InvariantCulture);
        return new HistoryFile(System.IO.Path.Combine(folder, name + Ending), now);
    }

    /// <summary>Files of a format that this program does not read.</summary>
    public static IEnumerable<string> Foreign(string folder) => Directory.EnumerateFiles(folder, "*.history*")
        .Where(static f => !f.EndsWith(Ending, StringComparison.Ordinal) && !f.EndsWith(Ending + CompleteEnding, StringComparison.Ordinal));

    /// <summary>Oldest first.</summary>
    public static IReadOnlyList<HistoryFile> All(string folder) => !Directory.Exists(folder) ? [] :
    [
        .. Directory.EnumerateFiles(folder, "*" + Ending).Order(StringComparer.Ordinal)
            .Select(static f => (File: f, Begin: TimeOf(System.IO.Path.GetFileNameWithoutExtension(f))))
            .Where(static f => f.Begin is not null).Select(static f => new HistoryFile(f.File, f.Begin!.Value)),
    ];

    /// <summary>When all objects of the beginning were written down; null while that is not so.</summary>
    public DateTimeOffset? Complete => File.Exists(CompleteMark) ? TimeOf(File.ReadAllText(CompleteMark)) : null;

    public void MarkComplete(DateTimeOffset now) =>
        File.WriteAllText(CompleteMark, now.ToUnixTimeMilliseconds().ToString(CultureInfo.InvariantCulture));

    public void Delete()
    {
        File.Delete(CompleteMark);
        File.Delete(Path);
    }

    public FileStream Open() => new(Path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);

    /// <param name="wants">Says by its head whether a block may hold something.</param>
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

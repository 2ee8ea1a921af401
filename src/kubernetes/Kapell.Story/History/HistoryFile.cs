using System.Globalization;
using Kapell.Storage;

namespace Kapell.Story.History;

/// <summary>
/// One history file, named after its start time in Unix milliseconds. A file that is marked as complete begins with a snapshot of all
/// objects, so that readers need no older file. Any other file continues the one before it.
/// </summary>
internal sealed record HistoryFile(string Path, DateTimeOffset Begin)
{
    /// <summary>The file extension; its number is the version of the block format.</summary>
    private const string Ending = ".history1";

    private const string CompleteEnding = ".complete";

    /// <summary>The path of the marker file that is created once the initial snapshot is complete.</summary>
    private string CompleteMark => Path + CompleteEnding;

    public long Bytes => new FileInfo(Path).Length;

    /// <summary>The time of the first record, which is before <see cref="Begin"/> if an earlier file is named after a wrong time.</summary>
    public DateTimeOffset FirstRecord
    {
        get
        {
            using FileStream file = Open();
            return BlockHead.Read(file)?.First ?? Begin;
        }
    }

    public static HistoryFile New(string folder, DateTimeOffset now)
    {
        string name = now.ToUnixTimeMilliseconds().ToString("D15", CultureInfo.InvariantCulture);
        return new HistoryFile(System.IO.Path.Combine(folder, name + Ending),
            DateTimeOffset.FromUnixTimeMilliseconds(now.ToUnixTimeMilliseconds()));
    }

    /// <summary>Lists a folder's history files, oldest first.</summary>
    public static IReadOnlyList<HistoryFile> All(string folder) => !Directory.Exists(folder) ? [] :
    [
        .. Directory.EnumerateFiles(folder, "*" + Ending).Order(StringComparer.Ordinal)
            .Select(static f => (File: f, Begin: TimeOf(System.IO.Path.GetFileNameWithoutExtension(f))))
            .Where(static f => f.Begin is not null).Select(static f => new HistoryFile(f.File, f.Begin!.Value)),
    ];

    /// <summary>The time at which the initial snapshot was complete; null while it is incomplete.</summary>
    public DateTimeOffset? Complete => File.Exists(CompleteMark) ? TimeOf(File.ReadAllText(CompleteMark)) : null;

    /// <summary>Syncs the snapshot first, because older files may be deleted once the mark exists.</summary>
    public void MarkComplete(DateTimeOffset now)
    {
        using (FileStream file = UnsyncedFile.Append(Path, DurableFile.Private))
        {
            DurableFile.Sync(file);
        }

        DurableFile.WriteText(CompleteMark, now.ToUnixTimeMilliseconds().ToString(CultureInfo.InvariantCulture));
    }

    /// <param name="length">The length that the file must have before.</param>
    public void Append(long length, ReadOnlySpan<byte> block)
    {
        using FileStream file = UnsyncedFile.Append(Path, DurableFile.Private);
        if (file.Length != length)
        {
            throw new IOException($"another program has changed {Path}");
        }

        file.Write(block);
    }

    public void Delete()
    {
        File.Delete(CompleteMark);
        File.Delete(Path);
    }

    public FileStream Open() => new(Path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);

    /// <param name="bytes">The length after which blocks are ignored.</param>
    /// <param name="wants">A filter on block headers that skips irrelevant blocks.</param>
    /// <param name="noteDamage">Called with the time from which records are lost.</param>
    public IEnumerable<IBlock> Blocks(long bytes, Func<BlockHead, bool> wants, Action<DateTimeOffset> noteDamage)
    {
        using FileStream file = Open();
        (long position, DateTimeOffset last) = (0, Begin);
        for (; position < bytes && BlockHead.Read(file) is { } head; position = file.Position += head.Bytes)
        {
            last = head.Last;
            if (wants(head))
            {
                yield return new StoredBlock(this, position, head.Last, noteDamage);
            }
        }

        if (position < (bytes == long.MaxValue ? file.Length : bytes))
        {
            noteDamage(last);
        }
    }

    /// <summary>Returns the time of each block's first record.</summary>
    public IEnumerable<DateTimeOffset> BlockTimes()
    {
        using FileStream file = Open();
        while (BlockHead.Read(file) is { } head)
        {
            yield return head.First;
            file.Position += head.Bytes;
        }
    }

    /// <summary>Returns the end position and the last time of the leading blocks that meet a condition.</summary>
    public (long Bytes, DateTimeOffset Last) EndOf(Func<BlockHead, bool> condition)
    {
        using FileStream file = Open();
        (long Bytes, DateTimeOffset Last) end = (0, Complete ?? Begin);
        while (BlockHead.Read(file) is { } head && condition(head))
        {
            end = (file.Position += head.Bytes, head.Last > end.Last ? head.Last : end.Last);
        }

        return end;
    }

    private static DateTimeOffset? TimeOf(string text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long time)
            && time <= DateTimeOffset.MaxValue.ToUnixTimeMilliseconds()
            ? DateTimeOffset.FromUnixTimeMilliseconds(time) : null;
}

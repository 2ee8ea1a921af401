using System.Globalization;

namespace Kapell.Storage.Checkpoints;

/// <summary>A complete checkpoint file, just written or verified.</summary>
/// <param name="Tag">The caller's sequence number (a log index), which is also the file's name.</param>
public sealed record CheckpointInfo(string Path, ulong Tag, long FileBytes);

/// <summary>
/// Manages the checkpoint files of a directory. Each holds opaque content in checksummed blocks and is created atomically: written under a
/// temporary name, flushed and renamed, then the directory is flushed.
/// </summary>
public static class CheckpointFile
{
    internal const string TemporaryExtension = ".tmp";
    private const string Extension = ".checkpoint";

    /// <summary>The file name of the checkpoint with this tag.</summary>
    public static string NameOf(ulong tag) => tag.ToString("x16", CultureInfo.InvariantCulture) + Extension;

    /// <summary>Starts writing a checkpoint, which exists once <see cref="CheckpointWriteStream.Commit"/> returns.</summary>
    public static CheckpointWriteStream Create(IDisk disk, string directory, ulong tag)
    {
        disk.CreateDirectory(directory);
        return new CheckpointWriteStream(disk, directory, tag);
    }

    /// <summary>
    /// Reads and verifies the newest intact checkpoint; null if there is none. Damaged files are skipped and reported in
    /// <paramref name="damaged"/>, because the log may not reach back to an older checkpoint.
    /// </summary>
    /// <param name="read">Parses the content. It may stop early; the rest of the file is still verified.</param>
    /// <param name="discard">Releases content that was parsed from a file that then turned out to be damaged.</param>
    public static CheckpointInfo? ReadLatestGood<T>(
        IDisk disk, string directory, Func<CheckpointReadStream, T> read, Action<T> discard, out IReadOnlyList<CorruptLogException> damaged,
        out T? content)
        where T : class
    {
        List<CorruptLogException> bad = [];
        damaged = bad;
        disk.CreateDirectory(directory);
        foreach (ulong tag in Tags(disk, directory).OrderDescending())
        {
            string path = Path.Combine(directory, NameOf(tag));
            content = null;
            try
            {
                using CheckpointReadStream reader = new(disk, path);
                content = read(reader);
                return ReadThrough(reader, path);
            }
            catch (CorruptLogException e)
            {
                bad.Add(e);
                if (content is not null)
                {
                    discard(content);
                }
            }
        }

        content = null;
        return null;
    }

    /// <summary>Reads a whole checkpoint and verifies its checksums.</summary>
    /// <exception cref="CorruptLogException">The file is damaged; the message names the offset.</exception>
    public static CheckpointInfo Verify(IDisk disk, string path)
    {
        using CheckpointReadStream reader = new(disk, path);
        return ReadThrough(reader, path);
    }

    private static CheckpointInfo ReadThrough(CheckpointReadStream reader, string path)
    {
        byte[] block = new byte[CheckpointFormat.BlockBytes];
        while (reader.Read(block) > 0)
        {
            // Each read verifies a block's checksum.
        }

        return new CheckpointInfo(path, reader.Tag, reader.FileBytes);
    }

    /// <summary>The path of the checkpoint with the highest tag, without verifying it; null if there is none.</summary>
    public static string? NewestPath(IDisk disk, string directory) =>
        Tags(disk, directory).Select(static t => (ulong?)t).Max() is { } tag ? Path.Combine(directory, NameOf(tag)) : null;

    /// <summary>
    /// Moves a received file into the directory as a checkpoint. The caller has flushed and verified it, and it must be on the same file
    /// system.
    /// </summary>
    public static void Adopt(IDisk disk, string path, string directory, ulong tag)
    {
        disk.Rename(path, Path.Combine(directory, NameOf(tag)));
        disk.SyncDirectory(directory);
    }

    /// <summary>Opens a checkpoint for reading; blocks are verified as they are read.</summary>
    public static CheckpointReadStream Open(IDisk disk, string path) => new(disk, path);

    /// <summary>
    /// Deletes all but the newest <paramref name="keep"/> checkpoints, and leftover temporary files. Must not run while a checkpoint is
    /// being written.
    /// </summary>
    /// <param name="rest">
    /// Called between the steps of a deletion, to throttle it. An exception from it aborts the work, which the next call resumes. Null:
    /// each file is deleted at once.
    /// </param>
    public static void DeleteOld(IDisk disk, string directory, int keep, Action? rest = null) =>
        Delete(disk, directory, Tags(disk, directory).OrderDescending().Skip(keep), rest);

    /// <summary>Like <see cref="DeleteOld"/>, for all checkpoints before this tag.</summary>
    internal static void DeleteBefore(IDisk disk, string directory, ulong kept, Action? rest) =>
        Delete(disk, directory, Tags(disk, directory).Where(tag => tag < kept), rest);

    private static void Delete(IDisk disk, string directory, IEnumerable<ulong> tags, Action? rest)
    {
        foreach (ulong tag in tags)
        {
            string path = Path.Combine(directory, NameOf(tag));
            disk.Rename(path, path + TemporaryExtension);
        }

        disk.SyncDirectory(directory);
        DeleteTemporary(disk, directory, rest);
        disk.SyncDirectory(directory);
    }

    /// <summary>Deletes the unfinished and the half-deleted checkpoints. Must not run while a checkpoint is being written.</summary>
    internal static void DeleteTemporary(IDisk disk, string directory, Action? rest = null)
    {
        foreach (string left in disk.List(directory).Where(static n => TagOf(n, Extension + TemporaryExtension) is not null))
        {
            string path = Path.Combine(directory, left);
            if (rest is null)
            {
                disk.Delete(path);
            }
            else
            {
                disk.DeleteInSteps(path, rest);
            }
        }
    }

    internal static IEnumerable<ulong> Tags(IDisk disk, string directory) =>
        disk.List(directory).Select(static n => TagOf(n, Extension)).OfType<ulong>();

    private static ulong? TagOf(string name, string extension) =>
        name.Length == 16 + extension.Length
        && name.EndsWith(extension, StringComparison.Ordinal)
        && ulong.TryParse(name[..16], NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out ulong tag)
            ? tag
            : null;
}

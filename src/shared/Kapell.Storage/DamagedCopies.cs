using System.Globalization;

namespace Kapell.Storage;

/// <summary>
/// The copies of a member's last damaged files from before their repair, as <c>NUMBER-NAME</c>. They are for a person who examines the
/// disk; the store never reads them. Thread-safe.
/// </summary>
internal sealed class DamagedCopies(IDisk disk, string directory)
{
    private const int CopiesMax = 3;
    private const int NumberLength = 8;
    private const int PieceBytes = 256 << 10;
    private const string Draft = "copy.new";

    // A copy must not bring the disk close to the point at which the member refuses writes.
    private const long FreeBytesMin = 1L << 30;

    private readonly Lock _lock = new(); // guards the directory

    /// <summary>Copies a file unless it has a copy already, and deletes the oldest copy beyond the limit.</summary>
    /// <exception cref="IOException">The file cannot be read, or the disk is short of space.</exception>
    public void Keep(string path)
    {
        lock (_lock)
        {
            disk.CreateDirectory(directory);
            string ending = "-" + Path.GetFileName(path);
            string[] kept = [.. disk.List(directory).Where(static name => NumberOf(name) is not null)];
            if (kept.Any(name => name[NumberLength..] == ending))
            {
                return;
            }

            string draft = Path.Combine(directory, Draft);
            Copy(path, draft);
            foreach (string older in kept.SkipLast(CopiesMax - 1))
            {
                disk.Delete(Path.Combine(directory, older));
            }

            int number = (kept.Max(NumberOf) ?? 0) + 1;
            disk.Rename(draft, Path.Combine(directory, number.ToString("d8", CultureInfo.InvariantCulture) + ending));
            disk.SyncDirectory(directory);
        }
    }

    private static int? NumberOf(string name) => name.Length > NumberLength && name[NumberLength] == '-'
        && int.TryParse(name.AsSpan(0, NumberLength), NumberStyles.None, CultureInfo.InvariantCulture, out int number) ? number : null;

    private void Copy(string from, string to)
    {
        using IDiskFile source = disk.Open(from, DiskOpen.Read);
        if (disk.FreeBytes(directory) - source.Length < FreeBytesMin)
        {
            throw new IOException($"a copy would leave less than {FreeBytesMin >> 20} MiB free in {directory}");
        }

        using IDiskFile copy = disk.Open(to, DiskOpen.Create);
        byte[] piece = new byte[PieceBytes];
        for (long at = 0; source.Read(at, piece) is var read and > 0; at += read)
        {
            copy.Write(at, piece.AsSpan(0, read));
            copy.WriteBack(at, read); // One large fsync would stall those of the write-ahead log.
        }

        copy.Flush();
    }
}

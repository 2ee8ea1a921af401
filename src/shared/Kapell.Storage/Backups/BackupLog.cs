using System.Buffers.Binary;
using System.IO.Compression;
using System.Text;

namespace Kapell.Storage.Backups;

/// <summary>The keys that changed in the revisions after <paramref name="After"/>, up to <paramref name="Revision"/>.</summary>
/// <param name="Time">When the store had reached <paramref name="Revision"/>.</param>
/// <param name="Changes">The last value of each key; null for a deleted key. One character of a key is one byte (Latin-1).</param>
internal sealed record BackupLogRecord(DateTimeOffset Time, long After, long Revision, IReadOnlyDictionary<string, byte[]?> Changes)
{
    /// <summary>
    /// All keys that exist at <see cref="Revision"/>, if the store has compacted the deletions before they were read; otherwise null.
    /// </summary>
    public IReadOnlySet<string>? Existing { get; init; }
}

/// <summary>
/// The encrypted, append-only file beside a backup that holds the store's changes since that backup. Format 1: each record is its length
/// (four bytes, little-endian) and a <see cref="SealedFile"/> with gzip'd content: the format (one byte), the time in Unix milliseconds,
/// <see cref="BackupLogRecord.After"/> and <see cref="BackupLogRecord.Revision"/> (eight bytes each), the number of keys (four), and each
/// key and value with its length (four; -1 for the value of a deleted key). A record of format 2 goes on with the number and the keys of
/// <see cref="BackupLogRecord.Existing"/>.
/// </summary>
/// <param name="backup">Path of the backup.</param>
internal sealed class BackupLog(string backup, string phrase)
{
    /// <summary>The suffix that turns a backup's file name into that of its log.</summary>
    public const string Ending = ".log";

    private const byte Format = 1;
    private const byte FormatWithExisting = 2;
    private const int SectorBytes = 512;
    private const int ZerosMin = 4; // one record in 256 ends with a zero byte by chance, one in 2^32 with four

    public string File { get; } = backup + Ending;

    /// <summary>Deletes a backup's log. A file of that name that is no such log, such as a command's redirected output, stays.</summary>
    public static void DeleteOf(string backup)
    {
        FileInfo log = new(backup + Ending);
        if (log.Exists && SealedFile.HeadOf(log.FullName) is { Length: > sizeof(int) } head
            && SealedFile.IdOf(head.AsSpan(sizeof(int))) is not null)
        {
            log.Delete();
        }
    }

    public void Append(BackupLogRecord record)
    {
        using MemoryStream bytes = new();
        bytes.Write(new byte[sizeof(int)]);
        using (Stream closed = SealedFile.Write(bytes, phrase))
        using (BinaryWriter writer = new(new GZipStream(closed, CompressionLevel.Fastest)))
        {
            writer.Write(record.Existing is null ? Format : FormatWithExisting);
            writer.Write(record.Time.ToUnixTimeMilliseconds());
            writer.Write(record.After);
            writer.Write(record.Revision);
            writer.Write(record.Changes.Count);
            foreach ((string key, byte[]? value) in record.Changes)
            {
                WriteKey(writer, key);
                writer.Write(value?.Length ?? -1);
                writer.Write(value ?? []);
            }

            if (record.Existing is { } existing)
            {
                writer.Write(existing.Count);
                foreach (string key in existing)
                {
                    WriteKey(writer, key);
                }
            }
        }

        BinaryPrimitives.WriteInt32LittleEndian(bytes.GetBuffer(), (int)bytes.Length - sizeof(int));
        using FileStream file = UnsyncedFile.Append(File, DurableFile.Private);
        if (file.Length == 0)
        {
            DurableFile.SyncName(File);
        }

        bytes.WriteTo(file);
        if (NeedsSync(record))
        {
            DurableFile.Sync(file);
        }
    }

    /// <summary>Reads all records in order. An end that was torn by a crash is skipped.</summary>
    /// <param name="after">The revision of the backup.</param>
    /// <exception cref="InvalidDataException">A record is damaged or missing, or the log belongs to another backup.</exception>
    public IEnumerable<BackupLogRecord> Read(long after) => Scan(after).Select(static r => r.Record);

    /// <summary>Truncates a torn end, so that records can be appended. A damaged log is left as it is.</summary>
    /// <returns>The last whole record; null for an empty log.</returns>
    /// <inheritdoc cref="Read"/>
    public BackupLogRecord? Repair(long after)
    {
        BackupLogRecord? last = null;
        (long synced, long end) = (0, 0);
        foreach ((BackupLogRecord record, long recordEnd) in Scan(after))
        {
            synced = last is not null && NeedsSync(last) ? end : synced; // No record is appended after a failed sync.
            (last, end) = (record, recordEnd);
        }

        if (System.IO.File.Exists(File))
        {
            using FileStream file = new(File, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
            file.SetLength(end);

            // After a failed sync, the last records may be only in the page cache, marked clean. Writing them again makes them dirty.
            byte[] unproven = new byte[end - synced];
            file.Position = synced;
            file.ReadExactly(unproven);
            file.Position = synced;
            file.Write(unproven);
            DurableFile.Sync(file);
        }

        return last;
    }

    private static bool NeedsSync(BackupLogRecord record) => record.Changes.Count > 0 || record.Existing is not null;

    private IEnumerable<(BackupLogRecord Record, long End)> Scan(long after)
    {
        if (!System.IO.File.Exists(File))
        {
            yield break;
        }

        using FileStream file = new(File, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        long size = file.Length; // read once: the server may be appending
        string where = "at its start";
        byte[] head = new byte[sizeof(int)];
        while (size - file.Position > head.Length)
        {
            file.ReadExactly(head);
            (long start, uint length) = (file.Position, BinaryPrimitives.ReadUInt32LittleEndian(head));

            // A sealed file marks its own end, so a whole record is recognized even if its length field is damaged.
            BackupLogRecord? record = TryRead(file);
            if (record is null && IsTorn(file, start, length, size))
            {
                yield break;
            }

            if (record?.After != after || file.Position - start != length)
            {
                throw new InvalidDataException($"its log {File} is damaged {where}");
            }

            yield return (record, file.Position);
            (after, where) = (record.Revision, $"after {record.Time.UtcDateTime:yyyy-MM-dd'T'HH:mm:ss}Z");
        }
    }

    /// <summary>
    /// True if a crash explains an unreadable record: the file ends within it, is all zeros from within it on, or ends with it while one of
    /// its sectors was never written. Ciphertext has no runs of zeros, so changed bits look like none of these.
    /// </summary>
    private static bool IsTorn(FileStream file, long start, uint length, long size)
    {
        byte[] rest = new byte[Math.Min(size - start, Array.MaxLength)];
        file.Position = start;
        file.ReadExactly(rest);
        ReadOnlySpan<byte> written = rest.AsSpan().TrimEnd((byte)0);
        bool beginsRight = written.StartsWith(SealedFile.Magic) || SealedFile.Magic.StartsWith(written);
        return written.IsEmpty || (beginsRight && (rest.Length < length || written.Length + ZerosMin <= length
            || (written.Length <= length && written.IndexOf(new byte[SectorBytes]) >= 0)));
    }

    /// <returns>Null for a damaged or incomplete record.</returns>
    private BackupLogRecord? TryRead(FileStream file)
    {
        using MemoryStream plain = new();
        try
        {
            using GZipStream unpacked = new(SealedFile.Read(file, phrase), CompressionMode.Decompress);
            unpacked.CopyTo(plain);
        }
        catch (InvalidDataException)
        {
            return null;
        }

        plain.Position = 0;
        using BinaryReader reader = new(plain);
        byte format = reader.ReadByte();
        if (format is not (Format or FormatWithExisting))
        {
            throw new InvalidDataException($"its log {File} has format {format}; a newer kapell wrote it");
        }

        DateTimeOffset time = DateTimeOffset.FromUnixTimeMilliseconds(reader.ReadInt64());
        (long after, long revision) = (reader.ReadInt64(), reader.ReadInt64());
        Dictionary<string, byte[]?> changes = new(StringComparer.Ordinal);
        for (int left = reader.ReadInt32(); left > 0; left--)
        {
            string key = ReadKey(reader);
            changes[key] = reader.ReadInt32() is >= 0 and var length ? reader.ReadBytes(length) : null;
        }

        return new BackupLogRecord(time, after, revision, changes) { Existing = format == Format ? null : ReadKeys(reader) };
    }

    private static void WriteKey(BinaryWriter writer, string key)
    {
        writer.Write(key.Length);
        writer.Write(Encoding.Latin1.GetBytes(key));
    }

    private static string ReadKey(BinaryReader reader) => Encoding.Latin1.GetString(reader.ReadBytes(reader.ReadInt32()));

    private static HashSet<string> ReadKeys(BinaryReader reader)
    {
        HashSet<string> keys = [];
        for (int left = reader.ReadInt32(); left > 0; left--)
        {
            keys.Add(ReadKey(reader));
        }

        return keys;
    }
}

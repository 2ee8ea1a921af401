namespace Kapell.Storage.Wal;

/// <summary>Replays all segments at startup, discards a torn write at the end, and throws on damage anywhere else.</summary>
/// <param name="mends">True to zero a torn write and make the replayed records durable, false to change nothing.</param>
internal sealed class WalReplay(IDisk disk, string directory, WalOptions options, Action<WalRecord> replay, bool mends = true)
{
    // Exists while a torn write is zeroed. After a failed flush, only the page cache may have those zeros.
    private const string CutMarkerName = "cut.tmp";

    private string? _tornFile;
    private long _tornOffset;
    private long _tornBytes;
    private long _records;
    private long _bytes;

    /// <summary>The segments found, oldest first.</summary>
    public List<WalSegmentInfo> Segments { get; } = [];

    public long EndOffset { get; private set; } = Segment.HeadBytes;

    /// <summary>Segments with a lower number are ignored.</summary>
    public ulong FirstSegment { get; init; }

    public WalRecovery Run()
    {
        IReadOnlyList<string> names = disk.List(directory);
        List<ulong> numbers = [.. names.Select(Segment.NumberOf).OfType<ulong>().Where(number => number >= FirstSegment).Order()];
        for (int i = 0; i < numbers.Count; i++)
        {
            string file = Path.Combine(directory, Segment.NameOf(numbers[i]));
            if (i > 0 && numbers[i] != numbers[i - 1] + 1)
            {
                throw new CorruptLogException(file, 0, $"segment {Segment.NameOf(numbers[i - 1] + 1)} before it is missing");
            }

            bool isLast = i == numbers.Count - 1;
            long torn = ReadSegment(file, numbers[i], isLast, out long lastSynced);
            if (torn > 0)
            {
                (_tornFile, _tornOffset, _tornBytes) = (file, EndOffset, torn);
            }

            if (isLast && mends)
            {
                using IDiskFile segment = disk.Open(file, DiskOpen.ReadWrite);
                Rewrite(segment, file, numbers[i], lastSynced);
                Cut(segment, names.Contains(CutMarkerName) ? segment.Length - EndOffset : torn);
                segment.Flush();
                disk.SyncDirectory(directory); // The segment's creator may have ended before it synced the name.
            }
        }

        return new WalRecovery(numbers.Count, _records, _bytes, _tornFile, _tornOffset, _tornBytes);
    }

    /// <param name="lastSynced">The offset up to which the records prove a successful flush.</param>
    /// <returns>The bytes of a torn write at <see cref="EndOffset"/>; 0 if only zeros follow.</returns>
    private long ReadSegment(string file, ulong number, bool isLast, out long lastSynced)
    {
        using IDiskFile opened = disk.Open(file, DiskOpen.Read);
        if (opened.Length > Array.MaxLength)
        {
            throw new CorruptLogException(file, Array.MaxLength, "the file is longer than a segment can be");
        }

        SegmentWindow segment = new(opened, file);
        Segment.CheckHead(segment.Read(0, Segment.HeadBytes), file, number);

        // A running member may have begun the successor since the folder was listed.
        if (isLast && Segment.HasSuccessor(segment.Read(0, Segment.HeadBytes))
            && !disk.List(directory).Contains(Segment.NameOf(number + 1)))
        {
            throw new CorruptLogException(file, 0, $"segment {Segment.NameOf(number + 1)} after it is missing");
        }

        long durableEnd = Segment.DurableEndOf(segment.Read(0, Segment.HeadBytes));
        WalSegmentInfo info = new(number);
        Segments.Add(info);
        long offset = Segment.HeadBytes;
        lastSynced = offset;
        while (ReadRecord(segment, offset, number, out RecordView record) == RecordState.Good)
        {
            byte[] payload = segment.Read(offset + RecordFormat.HeaderBytes, record.PayloadBytes).ToArray();
            info.TagMax = Math.Max(info.TagMax, record.Tag);
            replay(new WalRecord(record.Type, record.Tag, payload));
            lastSynced = record.SyncedOffset == offset ? offset : lastSynced;
            _records++;
            _bytes += record.TotalBytes;
            offset += record.TotalBytes;
        }

        EndOffset = offset;
        long end = segment.EndOfData(offset);
        if (end > offset)
        {
            RefuseUnlessTorn(file, segment, offset, end, number, isLast);
        }

        if (offset < durableEnd)
        {
            throw new CorruptLogException(file, offset, $"the records end here, but were flushed up to {durableEnd}");
        }

        return end - offset;
    }

    private RecordState ReadRecord(SegmentWindow segment, long offset, ulong number, out RecordView record)
    {
        long bytes = RecordFormat.BytesToRead(segment.Read(offset, RecordFormat.HeaderBytes), offset, number);
        return RecordFormat.Read(segment.Read(offset, bytes), offset, number, options.RecordBytesMax, out record);
    }

    private void RefuseUnlessTorn(string file, SegmentWindow segment, long offset, long end, ulong number, bool isLast)
    {
        RecordState state = ReadRecord(segment, offset, number, out RecordView record);
        string what = state == RecordState.BadPayload ? "the checksum of the record does not match" : "the header of the record is invalid";
        if (!isLast)
        {
            // A segment is flushed before the next one is created, so only the last can be torn.
            throw new CorruptLogException(file, offset, what + ", and later segments follow");
        }

        for (long later = offset + RecordFormat.Alignment; later < end; later += RecordFormat.Alignment)
        {
            RecordState found = ReadRecord(segment, later, number, out RecordView next);
            if (found == RecordState.Good && next.SyncedOffset > offset)
            {
                throw new CorruptLogException(file, offset, $"{what}, and the record at {later} was written after it was flushed");
            }
        }

        long length = state == RecordState.BadPayload ? record.TotalBytes : RecordFormat.HeaderBytes;
        if (state != RecordState.None && !RecordFormat.LooksTorn(segment.Read(offset, length), offset))
        {
            throw new CorruptLogException(file, offset, what + ", and it does not look like a torn write");
        }
    }

    /// <summary>
    /// Writes the last records again. After a failed flush, Linux marks their pages clean and keeps them readable until a reboot, so
    /// another flush alone would leave a hole in the log.
    /// </summary>
    private void Rewrite(IDiskFile segment, string file, ulong number, long offset)
    {
        SegmentWindow window = new(segment, file);
        while (offset < EndOffset)
        {
            if (ReadRecord(window, offset, number, out RecordView record) != RecordState.Good)
            {
                throw new DiskFailedException(file, "read", new IOException($"the record at offset {offset} was lost after its replay"));
            }

            segment.Write(offset, window.Read(offset, record.TotalBytes));
            offset += record.TotalBytes;
        }
    }

    /// <summary>Zeroes the bytes after the last record. <see cref="WriteAheadLog.Open"/> deletes the marker.</summary>
    private void Cut(IDiskFile segment, long length)
    {
        if (length > 0)
        {
            disk.Open(Path.Combine(directory, CutMarkerName), DiskOpen.Create).Dispose();
            segment.Write(EndOffset, new byte[length]);
        }
    }
}

/// <summary>A segment's number and its highest tag, which decides when it can be released.</summary>
internal sealed class WalSegmentInfo(ulong number)
{
    public ulong Number { get; } = number;

    public ulong TagMax { get; set; }
}

namespace Kapell.Storage.Wal;

/// <summary>
/// Makes a damaged log readable. Segments that a checkpoint covers are dropped; otherwise all records from the damage on are given up.
/// </summary>
/// <param name="directory">A log that no process is writing.</param>
/// <param name="aside">A folder on the same disk, which gets each segment as it was before its first change.</param>
internal sealed class WalSalvage(IDisk disk, string directory, string aside)
{
    /// <param name="covered">The highest tag whose record a checkpoint replaces.</param>
    public void Run(ulong covered)
    {
        while (FindDamage(from: 0, static _ => { }) is { } damage)
        {
            ulong[] numbers = [.. disk.List(directory).Select(Segment.NumberOf).OfType<ulong>().Order()];
            ulong damaged = Segment.NumberOf(Path.GetFileName(damage.File))!.Value;
            if (numbers.Where(n => n > numbers[0] && n >= damaged).Take(2).Any(n => FirstTagFrom(n) <= covered + 1))
            {
                Drop(numbers[0]);
            }
            else if (!MendHead(damaged) && !ClearNotes(numbers[^1]))
            {
                CutLast(numbers[^1], damage);
            }
        }
    }

    private CorruptLogException? FindDamage(ulong from, Action<WalRecord> replay)
    {
        try
        {
            new WalReplay(disk, directory, new WalOptions(), replay, mends: false) { FirstSegment = from }.Run();
            return null;
        }
        catch (CorruptLogException damage)
        {
            return damage;
        }
    }

    /// <returns>Null unless the log is intact from this segment on, and has a record with a tag.</returns>
    private ulong? FirstTagFrom(ulong number)
    {
        ulong? first = null;
        void NoteTag(WalRecord record)
        {
            if (record.Tag > 0)
            {
                first ??= record.Tag;
            }
        }

        bool isIntact = FindDamage(number, NoteTag) is null;
        return isIntact ? first : null;
    }

    private void CutLast(ulong number, CorruptLogException damage)
    {
        if (damage.File != PathOf(number) || damage.Offset < Segment.HeadBytes)
        {
            Drop(number);
            return;
        }

        Change(number, segment => segment.Write(damage.Offset, new byte[Math.Max(0, segment.Length - damage.Offset)]));
    }

    /// <returns>False if the head was intact.</returns>
    private bool MendHead(ulong number)
    {
        if (Segment.IsHeadOf(ReadHead(number), number))
        {
            return false;
        }

        Change(number, segment => segment.Write(0, Segment.MakeHead(number)));
        return true;
    }

    /// <returns>False if the segment had no notes.</returns>
    private bool ClearNotes(ulong number)
    {
        byte[] head = ReadHead(number);
        if (!Segment.HasSuccessor(head) && Segment.DurableEndOf(head) == 0)
        {
            return false;
        }

        Change(number, Segment.ClearNotes);
        return true;
    }

    private string PathOf(ulong number) => Path.Combine(directory, Segment.NameOf(number));

    private byte[] ReadHead(ulong number)
    {
        using IDiskFile segment = disk.Open(PathOf(number), DiskOpen.Read);
        byte[] head = new byte[Segment.HeadBytes];
        return segment.Read(0, head) == head.Length ? head : new byte[Segment.HeadBytes];
    }

    private void Change(ulong number, Action<IDiskFile> change)
    {
        Keep(number);
        using IDiskFile segment = disk.Open(PathOf(number), DiskOpen.ReadWrite);
        change(segment);
        segment.Flush();
    }

    private void Drop(ulong number)
    {
        Keep(number);
        disk.Delete(PathOf(number));
        disk.SyncDirectory(directory);
    }

    private void Keep(ulong number)
    {
        disk.CreateDirectory(aside);
        if (disk.List(aside).Contains(Segment.NameOf(number)))
        {
            return;
        }

        string draft = Path.Combine(aside, "draft");
        using (IDiskFile original = disk.Open(PathOf(number), DiskOpen.Read), copy = disk.Open(draft, DiskOpen.Create))
        {
            byte[] bytes = new byte[original.Length];
            copy.Write(0, bytes.AsSpan(0, original.Read(0, bytes)));
            copy.Flush();
        }

        disk.Rename(draft, Path.Combine(aside, Segment.NameOf(number)));
        disk.SyncDirectory(aside);
    }
}

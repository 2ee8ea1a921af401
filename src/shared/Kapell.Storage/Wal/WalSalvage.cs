namespace Kapell.Storage.Wal;

/// <summary>Makes a damaged log readable by giving up all records from its first damage on.</summary>
internal static class WalSalvage
{
    /// <param name="directory">A log that no process is writing.</param>
    /// <param name="aside">A folder on the same disk, which gets each segment as it was before its first change.</param>
    /// <exception cref="CorruptLogException">Not even the head of the first segment is intact.</exception>
    public static void CutAtDamage(IDisk disk, string directory, string aside)
    {
        while (FindDamage(disk, directory) is { } damage)
        {
            ulong[] numbers = [.. disk.List(directory).Select(Segment.NumberOf).OfType<ulong>().Order()];
            string name = Segment.NameOf(numbers[^1]), last = Path.Combine(directory, name);
            Keep(disk, last, aside);
            if (ClearNotes(disk, last))
            {
                continue;
            }

            if (damage.File == last && damage.Offset >= Segment.HeadBytes)
            {
                using IDiskFile segment = disk.Open(last, DiskOpen.ReadWrite);
                segment.Write(damage.Offset, new byte[Math.Max(0, segment.Length - damage.Offset)]);
                segment.Flush();
            }
            else if (numbers.Length > 1)
            {
                disk.Delete(last);
                disk.SyncDirectory(directory);
            }
            else
            {
                throw damage;
            }
        }
    }

    private static CorruptLogException? FindDamage(IDisk disk, string directory)
    {
        try
        {
            WriteAheadLog.Read(disk, directory, new WalOptions(), static _ => { });
            return null;
        }
        catch (CorruptLogException damage)
        {
            return damage;
        }
    }

    /// <returns>False if the segment had no notes.</returns>
    private static bool ClearNotes(IDisk disk, string file)
    {
        using IDiskFile segment = disk.Open(file, DiskOpen.ReadWrite);
        byte[] head = new byte[Segment.HeadBytes];
        segment.Read(0, head);
        if (!Segment.HasSuccessor(head) && Segment.DurableEndOf(head) == 0)
        {
            return false;
        }

        Segment.ClearNotes(segment);
        segment.Flush();
        return true;
    }

    private static void Keep(IDisk disk, string file, string aside)
    {
        disk.CreateDirectory(aside);
        if (disk.List(aside).Contains(Path.GetFileName(file)))
        {
            return;
        }

        string draft = Path.Combine(aside, "draft");
        using (IDiskFile original = disk.Open(file, DiskOpen.Read), copy = disk.Open(draft, DiskOpen.Create))
        {
            byte[] bytes = new byte[original.Length];
            copy.Write(0, bytes.AsSpan(0, original.Read(0, bytes)));
            copy.Flush();
        }

        disk.Rename(draft, Path.Combine(aside, Path.GetFileName(file)));
        disk.SyncDirectory(aside);
    }
}

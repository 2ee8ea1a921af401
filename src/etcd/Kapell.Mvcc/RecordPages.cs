using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;
using Kapell.Base;
using Kapell.Mvcc.Values;

namespace Kapell.Mvcc;

/// <summary>
/// Stores records in append-only pages of unmanaged memory. A page is freed when its last record is released; the compactor evacuates
/// mostly dead pages in small steps (<see cref="FindSparse"/>, <see cref="Walk"/>). A record is its length (4 bytes, whose top bits say if
/// it is dead or packed), its sub-revision (4 bytes) and its bytes. Pages are 2 MiB-aligned and every record starts within the first 2 MiB
/// of its page, so masking a record's address gives the page.
/// </summary>
/// <param name="beside">Runs a short task on another thread, to prefault new pages; null for no prefaulting.</param>
/// <param name="folder">Takes the values once the records outgrow its limit; null keeps them all in memory.</param>
internal sealed unsafe class RecordPages(Func<Action, Task>? beside, ValueFolder? folder) : IDisposable
{
    private const int PageBytes = HugePages.Bytes;
    private const int HeaderBytes = 8;
    private const uint DeadBit = 0x8000_0000;
    private const uint PackedBit = 0x4000_0000;
    private const uint LengthBits = PackedBit - 1;
    private const int CacheLineBytes = 64;

    /// <summary>Below this size a store uses ordinary pages, because most of a huge page would be wasted.</summary>
    private const long OrdinaryBytes = 16 * HugePages.Bytes;

    // Prefaulted pages to keep ready: during startup, enough to bridge a moment in which the background thread gets no CPU; in service,
    // enough for a store that grows at the speed of its log while one page is zeroed.
    private const int ReadyInStart = 32;
    private const int ReadyInService = 4;
    private const int ReadyShare = 16; // Pages in use per ready page, so that a start needs little more memory than its data.

    // One free page is kept for reuse per this many pages in use: a reused page need not be faulted in again.
    private const int SpareShare = 64;

    // Mostly live pages are evacuated only once dead records exceed 1/DeadShare of the live ones, because evacuating a page that is 10%
    // dead copies nine bytes for each that it frees. DeadBytesMin exempts small stores.
    private const int DeadShare = 24;
    private const long DeadBytesMin = 64 << 20;

    private readonly List<nint> _pages = [];
    private readonly Stack<int> _freeSlots = new();
    private readonly Stack<nint> _spare = new();
    private readonly RecordPacker _packer = new();
    private readonly PagePrefaulter? _ahead = beside == null ? null : new PagePrefaulter(beside);
    private Page* _current;
    private int _readyWanted = ReadyInService;
    private long _openBytes; // The total capacity of the pages in use.
    private long _lastId;
    private int _sparseCursor;
    private long _usedBytes; // Bytes of live and dead records, plus the page headers.

    /// <summary>The bytes of records that have not been released.</summary>
    public long LiveBytes { get; private set; }

    /// <summary>The bytes by which those records would be longer if none were packed.</summary>
    public long SavedBytes { get; private set; }

    /// <summary>The bytes allocated from the system, except for the few prefaulted pages.</summary>
    public long AllocatedBytes => _openBytes + ((long)_spare.Count * PageBytes);

    /// <summary>Null while all values are in memory.</summary>
    public ValueLog? Values { get; private set; }

    /// <summary>True while a checkpoint's values are read back into memory, until <see cref="EndStart"/>.</summary>
    public bool LeavesFiles { get; set; }

    /// <summary>Sends new values to files from now on. The compactor moves the older ones there.</summary>
    public ValueLog UseFiles() => Values ??= new ValueLog(folder!);

    /// <summary>Prefaults more pages ahead until <see cref="EndStart"/>, for loading a checkpoint.</summary>
    public void BeginStart() => _readyWanted = ReadyInStart;

    public void EndStart()
    {
        _readyWanted = ReadyInService;
        _ahead?.Keep(ReadyInService);
        Values?.CloseEmptyFiles();
        if (LeavesFiles && Values!.LiveBytes == 0)
        {
            Values = null;
        }

        LeavesFiles = false;
    }

    public static ReadOnlySpan<byte> KeyOf(RecordAddress address) => KeyValueRecord.KeyOf(Stored(address));

    /// <summary>The place of the whole record in a value file; null if the value is in memory.</summary>
    public static ValuePlace? PlaceOf(RecordAddress address) => IsPacked(address) ? new PackedRecord(Stored(address)).Place : null;

    public static void SetPlace(RecordAddress address, ValuePlace place) =>
        PackedRecord.WritePlace(new Span<byte>(address.Record + HeaderBytes, Stored(address).Length), place);

    public KeyValueRecord Parse(RecordAddress address) => IsPacked(address)
        ? KeyValueRecord.Parse(new PackedRecord(Stored(address)).Head) with { Packed = address, Pages = this }
        : KeyValueRecord.Parse(Stored(address));

    /// <summary>The whole record. Allocates if it is packed.</summary>
    public ReadOnlySpan<byte> Read(RecordAddress address)
    {
        if (!IsPacked(address))
        {
            return Stored(address);
        }

        byte[] whole = GC.AllocateUninitializedArray<byte>(LengthOf(address));
        CopyTo(address, whole);
        return whole;
    }

    /// <summary>The length of the whole record.</summary>
    public static int LengthOf(RecordAddress address) =>
        IsPacked(address) ? new PackedRecord(Stored(address)).WholeLength : Stored(address).Length;

    public void CopyTo(RecordAddress address, Span<byte> into)
    {
        if (!IsPacked(address))
        {
            Stored(address).CopyTo(into);
            return;
        }

        PackedRecord packed = new(Stored(address));
        if (packed.Place is { } place)
        {
            Values!.Read(place, KeyOf(address), into[..place.Length]);
            return;
        }

        packed.Unpack(ModelAt(new ReadOnlySpan<byte>(PageOf(address), OffsetOf(address)), packed.Model), into);
    }

    /// <summary>The bytes of a whole record of the page, which may be dead.</summary>
    public static ReadOnlySpan<byte> ModelAt(ReadOnlySpan<byte> page, int offset)
    {
        uint header = MemoryMarshal.Read<uint>(page[offset..]);
        Check.That((header & PackedBit) == 0);
        return page.Slice(offset + HeaderBytes, (int)(header & LengthBits));
    }

    /// <summary>Prefetches a record into the CPU cache, so the cache misses of several records overlap.</summary>
    public static void Prefetch(RecordAddress address)
    {
        if (Sse.IsSupported)
        {
            Sse.Prefetch0(address.Record);
            Sse.Prefetch0(address.Record + CacheLineBytes);
        }
    }

    /// <summary>The record's share of <see cref="LiveBytes"/> and <see cref="SavedBytes"/>.</summary>
    public static int BytesOf(RecordAddress address) => SizeOf(LengthOf(address));

    public static uint SubOf(RecordAddress address) => *(uint*)(address.Record + 4);

    /// <summary>Gets the next live record of a page; false at its end, or if the page has been freed since the walk began.</summary>
    public bool Walk(ref PageWalk walk, out RecordAddress address)
    {
        Page* page = (Page*)_pages[walk.Slot];
        while (page != null && page->Id == walk.PageId && walk.Offset < page->Used)
        {
            byte* record = (byte*)page + walk.Offset;
            uint header = *(uint*)record;
            walk.Offset += SizeOf((int)(header & LengthBits));
            if (header < DeadBit)
            {
                address = new RecordAddress(record, tombstone: false);
                return true;
            }
        }

        address = default;
        return false;
    }

    /// <summary>Gets the next live record of this page or a later slot. Records that are appended meanwhile may be missed.</summary>
    public bool WalkAll(ref PageWalk walk, out RecordAddress address)
    {
        address = default;
        while (walk.Slot < _pages.Count && !Walk(ref walk, out address))
        {
            walk = WalkOf(walk.Slot + 1);
        }

        return walk.Slot < _pages.Count;
    }

    public PageWalk WalkOf(int slot)
    {
        Page* page = slot < _pages.Count ? (Page*)_pages[slot] : null;
        return new PageWalk { Slot = slot, PageId = page == null ? 0 : page->Id, Offset = sizeof(Page) };
    }

    /// <summary>Returns room for a whole record, in a page or a value file. The caller fills it and calls <see cref="Add"/>.</summary>
    public NewRecord Reserve(int length, int valueLength, uint sub, bool tombstone)
    {
        bool isLarge = valueLength >= folder?.ValueBytesMin;
        if (isLarge && !LeavesFiles && (Values is not null || LiveBytes + length > folder!.MemoryBytes))
        {
            return new NewRecord(UseFiles().Reserve(length), sub, address: null);
        }

        RecordAddress address = Append(length, sub, tombstone, out Span<byte> into);
        _current->HasLargeValues |= isLarge;
        return new NewRecord(into, sub, address);
    }

    public RecordAddress Add(NewRecord filled)
    {
        if (filled.Address is not { } address)
        {
            return AddHead(KeyValueRecord.Parse(filled.Bytes), Values!.Append(filled.Bytes), filled.Sub);
        }

        Pack(address);
        return address;
    }

    /// <summary>Adds a checkpoint's record whose value is in a file.</summary>
    public RecordAddress Restore(KeyValueRecord head, ValuePlace place, uint sub)
    {
        Values!.Adopt(place);
        RecordAddress address = AddHead(head, place, sub);
        if (!LeavesFiles)
        {
            return address;
        }

        try
        {
            ReadOnlySpan<byte> whole = Read(address);
            NewRecord copy = Reserve(whole.Length, Parse(address).ValueLength, sub, tombstone: false);
            whole.CopyTo(copy.Bytes);
            RecordAddress inMemory = Add(copy);
            Values.Forget(place);
            ReleaseInPage(address);
            return inMemory;
        }
        catch (DamagedValueException)
        {
            return address; // The file has reported the damage. The store keeps its files, so that only this key fails.
        }
    }

    /// <summary>Moves a record to the current page, and releases the old one. A value in a file stays there.</summary>
    public RecordAddress Move(RecordAddress from)
    {
        RecordAddress moved;
        if (PlaceOf(from) is { } place)
        {
            moved = AddHead(Parse(from), place, SubOf(from));
        }
        else
        {
            Values?.WriteIfDue();
            NewRecord copy = Reserve(LengthOf(from), Parse(from).ValueLength, SubOf(from), from.IsTombstone);
            CopyTo(from, copy.Bytes);
            moved = Add(copy);
        }

        ReleaseInPage(from);
        return moved;
    }

    public void Release(RecordAddress address)
    {
        if (PlaceOf(address) is { } place)
        {
            Values!.Release(place);
        }

        ReleaseInPage(address);
    }

    private RecordAddress AddHead(KeyValueRecord record, ValuePlace place, uint sub)
    {
        int length = record.BeforeValue.Length + record.AfterValue.Length + PackedRecord.PlaceBytes;
        RecordAddress address = Append(length, sub, tombstone: false, out Span<byte> into);
        record.BeforeValue.CopyTo(into);
        record.AfterValue.CopyTo(into[record.BeforeValue.Length..]);
        PackedRecord.WritePlace(into, place);
        *(uint*)address.Record |= PackedBit;
        SavedBytes += SizeOf(place.Length) - SizeOf(length);
        return address;
    }

    /// <param name="sub">The sub-revision: the index of this change within its revision.</param>
    public RecordAddress Append(int length, uint sub, bool tombstone, out Span<byte> into)
    {
        Check.That(length > 0 && length <= LengthBits);
        int needed = SizeOf(length);
        if (_current == null || _current->Capacity - _current->Used < needed)
        {
            OpenPage(needed);
        }

        byte* record = (byte*)_current + _current->Used;
        Grow(needed);
        *(int*)record = length;
        *(uint*)(record + 4) = sub;
        into = new Span<byte>(record + HeaderBytes, length);
        return new RecordAddress(record, tombstone);
    }

    /// <summary>Packs the record that was appended last, once its bytes are written. Its address stays the same.</summary>
    private void Pack(RecordAddress last)
    {
        int length = Stored(last).Length;
        if (length < RecordPacker.ValueBytesMin)
        {
            return;
        }

        int offset = OffsetOf(last);
        Check.That(!IsPacked(last) && PageOf(last) == _current && offset + SizeOf(length) == _current->Used);
        int packed = _packer.Pack(new ReadOnlySpan<byte>(_current, offset), offset, new Span<byte>(last.Record + HeaderBytes, length));
        if (packed < length)
        {
            *(uint*)last.Record = (uint)packed | PackedBit;
            int saved = SizeOf(length) - SizeOf(packed);
            SavedBytes += saved;
            Grow(-saved);
        }
    }

    private void ReleaseInPage(RecordAddress address)
    {
        Page* page = PageOf(address);
        int bytes = SizeOf(Stored(address).Length);
        SavedBytes -= BytesOf(address) - bytes;
        *(uint*)address.Record |= DeadBit;
        page->LiveBytes -= bytes;
        LiveBytes -= bytes;
        if (page->LiveBytes == 0 && page != _current)
        {
            ClosePage(page);
        }
    }

    /// <summary>
    /// Finds a page to evacuate among the next <paramref name="budget"/> pages: one that is less than half live or, while there is too much
    /// dead space overall, one whose live share is at most the average. The page being appended to is never chosen.
    /// A page with values that belong into files counts as sparse.
    /// </summary>
    public bool FindSparse(int budget, out PageWalk walk, out bool isSparse)
    {
        long dead = _usedBytes - LiveBytes;
        double average = dead > Math.Max(DeadBytesMin, LiveBytes / DeadShare) ? (double)LiveBytes / _usedBytes : 0;
        for (int i = 0; i < budget && _pages.Count > 0; i++)
        {
            _sparseCursor = (_sparseCursor + 1) % _pages.Count;
            Page* page = (Page*)_pages[_sparseCursor];
            if (page == null || page == _current)
            {
                continue;
            }

            isSparse = page->LiveBytes < page->Used / 2 || (page->HasLargeValues && Values is not null);
            if (isSparse || page->LiveBytes <= page->Used * average)
            {
                walk = WalkOf(_sparseCursor);
                return true;
            }
        }

        (walk, isSparse) = (default, false);
        return false;
    }

    public void Dispose()
    {
        _ahead?.Keep(0);
        Values?.Dispose();
        for (int i = 0; i < _pages.Count; i++)
        {
            if (_pages[i] != 0)
            {
                ClosePage((Page*)_pages[i]);
            }
        }

        FreeSpare(0);
        _pages.Clear();
        _freeSlots.Clear();
        _current = null;
        SavedBytes = 0;
    }

    private static Page* PageOf(RecordAddress address) => (Page*)((nuint)address.Record & ~(nuint)(PageBytes - 1));

    private static int OffsetOf(RecordAddress address) => (int)((nuint)address.Record & (PageBytes - 1));

    private static bool IsPacked(RecordAddress address) => (*(uint*)address.Record & PackedBit) != 0;

    /// <summary>The bytes of a live record as they stand in the page.</summary>
    private static ReadOnlySpan<byte> Stored(RecordAddress address)
    {
        uint header = *(uint*)address.Record;
        Check.That(header < DeadBit);
        return new ReadOnlySpan<byte>(address.Record + HeaderBytes, (int)(header & LengthBits));
    }

    /// <summary>The size of a record with its header, rounded up to 4 bytes so that headers stay aligned.</summary>
    private static int SizeOf(int length) => (length + HeaderBytes + 3) & ~3;

    private void Grow(int bytes)
    {
        _current->Used += bytes;
        _usedBytes += bytes;
        _current->LiveBytes += bytes;
        LiveBytes += bytes;
    }

    private void OpenPage(int needed)
    {
        Page* before = _current;
        int capacity = Math.Max(PageBytes, needed + sizeof(Page));
        Page* page = (Page*)Take(capacity);
        *page = new Page { Id = ++_lastId, Capacity = capacity, Used = sizeof(Page) };
        _openBytes += capacity;
        _usedBytes += page->Used;
        if (_freeSlots.TryPop(out int slot))
        {
            _pages[slot] = (nint)page;
        }
        else
        {
            slot = _pages.Count;
            _pages.Add((nint)page);
        }

        page->Slot = slot;
        _current = page;
        _packer.BeginPage();
        if (before != null && before->LiveBytes == 0)
        {
            ClosePage(before);
        }
    }

    private void* Take(int capacity)
    {
        bool huge = _openBytes >= OrdinaryBytes;
        void* page = null;
        if (capacity == PageBytes)
        {
            int ready = (int)Math.Clamp(_openBytes / PageBytes / ReadyShare, ReadyInService, _readyWanted);
            page = _spare.TryPop(out nint spare) ? (void*)spare : huge && _ahead != null ? _ahead.TryTake(ready) : null;
        }

        return page != null ? page : HugePages.Allocate((nuint)capacity, huge);
    }

    private void ClosePage(Page* page)
    {
        _openBytes -= page->Capacity;
        LiveBytes -= page->LiveBytes;
        _usedBytes -= page->Used;
        _freeSlots.Push(page->Slot);
        _pages[page->Slot] = 0;
        if (page->Capacity == PageBytes)
        {
            _spare.Push((nint)page);
        }
        else
        {
            HugePages.Free(page, (nuint)page->Capacity);
        }

        FreeSpare(_openBytes / SpareShare / PageBytes);
    }

    private void FreeSpare(long keep)
    {
        while (_spare.Count > keep)
        {
            HugePages.Free((void*)_spare.Pop(), PageBytes);
        }
    }

    /// <summary>The header at the start of a page.</summary>
    private struct Page
    {
        public long Id;
        public int Slot;
        public int Capacity;
        public int Used;
        public int LiveBytes;
        public bool HasLargeValues;
    }
}

/// <summary>The room for a record that is being added.</summary>
internal readonly ref struct NewRecord(Span<byte> bytes, uint sub, RecordAddress? address)
{
    public Span<byte> Bytes { get; } = bytes;

    public uint Sub => sub;

    /// <summary>Null if the room is in a value file.</summary>
    public RecordAddress? Address => address;
}

/// <summary>A cursor over the records of one page. It holds the page's ID because the slot may be reused for another page.</summary>
internal struct PageWalk
{
    public int Slot;
    public long PageId;
    public int Offset;
}

using System.Buffers;
using System.Buffers.Binary;
using Kapell.Base;
using Kapell.Mvcc.Values;

namespace Kapell.Mvcc;

/// <summary>
/// Serializes the store at one revision incrementally, while writes continue. Format: a header with revisions and leases; then, in key
/// order, each key's newest record below the compacted revision; then every change since, in order; then a zero length. A record is its
/// length (4 bytes, including two flags), its sub-revision (4) and its bytes. Call <see cref="WriteNext"/> as a reader of the store and
/// <see cref="End"/> as its writer.
/// </summary>
/// <remarks>
/// Content 3 names value files. Its header goes on with the records' whole size, the count of the files and their numbers (8 bytes each).
/// A record with a third flag lacks its value, and is followed by its <see cref="ValuePlace"/> (four times 4 bytes).
/// </remarks>
public sealed unsafe class CheckpointSource
{
    internal const uint TombstoneFlag = 0x8000_0000;
    internal const uint BaseFlag = 0x4000_0000;
    internal const uint PlaceFlag = 0x2000_0000;
    internal static ReadOnlySpan<byte> Magic => "KMVCC\0\0\u0002"u8;
    internal static ReadOnlySpan<byte> MagicWithFiles => "KMVCC\0\0\u0003"u8;

    private readonly MvccStore _store;
    private readonly long _compactRevision;
    private readonly IReadOnlyList<LeaseInfo> _leases;
    private readonly ValueFile[]? _files;
    private readonly long _recordBytes;
    private readonly long _endPosition;
    private long _position;
    private byte[] _lastKey = [];
    private Stage _stage = Stage.Header;

    /// <param name="files">The complete value files to name; null to write all values.</param>
    internal CheckpointSource(MvccStore store, ValueFile[]? files)
    {
        _files = files;
        _recordBytes = store.RecordBytes;
        _store = store;
        Revision = store.Revision;
        _compactRevision = store.CompactRevision;
        _leases = store.Leases.All();
        _position = store.Log.LowerBound(_compactRevision);
        _endPosition = store.Log.End;
        store.Pin();
    }

    private enum Stage
    {
        Header,
        Base,
        Changes,
        Done,
        Ended,
    }

    /// <summary>The store's revision when the checkpoint began.</summary>
    public long Revision { get; }

    /// <summary>The store's compacted revision when the checkpoint began.</summary>
    public long CompactRevision => _compactRevision;

    internal bool NamesFiles => _files is not null;

    internal IReadOnlySet<int> FileNumbers => (_files ?? []).Select(static file => file.Number).ToHashSet();

    /// <summary>Makes the named files durable. Call it without the store's lock, before the checkpoint is committed.</summary>
    internal void PublishFiles()
    {
        if (_files is not null)
        {
            Array.ForEach(_files, static file => file.Publish());
            _store.Values!.Folder.SyncDirectory();
        }
    }

    /// <summary>Writes about <paramref name="budget"/> more bytes; false once everything is written.</summary>
    public bool WriteNext(IBufferWriter<byte> output, int budget)
    {
        Check.That(_stage != Stage.Ended);
        switch (_stage)
        {
            case Stage.Header:
                WriteHeader(output);
                _stage = _compactRevision > 0 ? Stage.Base : Stage.Changes;
                return true;
            case Stage.Base:
                WriteBase(output, budget);
                return true;
            case Stage.Changes:
                WriteChanges(output, budget);
                return true;
            default:
                return false;
        }
    }

    /// <summary>Unpins the store. The store's writer must call this, whether or not the checkpoint was completed.</summary>
    public void End()
    {
        Check.That(_stage != Stage.Ended);
        _stage = Stage.Ended;
        _store.Unpin();
    }

    internal static void WriteHeader(
        IBufferWriter<byte> output, ReadOnlySpan<byte> magic, long revision, long compactRevision, List<(long Id, long Ttl)> leases)
    {
        output.Write(magic);
        WriteNumbers(output, revision, compactRevision, leases.Count);
        foreach ((long id, long ttl) in leases)
        {
            WriteNumbers(output, id, ttl);
        }
    }

    internal static void WriteWords(IBufferWriter<byte> output, params ReadOnlySpan<uint> words)
    {
        Span<byte> into = output.GetSpan(words.Length * sizeof(uint));
        for (int i = 0; i < words.Length; i++)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(into[(i * sizeof(uint))..], words[i]);
        }

        output.Advance(words.Length * sizeof(uint));
    }

    private static void WriteNumbers(IBufferWriter<byte> output, params ReadOnlySpan<long> numbers)
    {
        foreach (long number in numbers)
        {
            BinaryPrimitives.WriteInt64LittleEndian(output.GetSpan(sizeof(long)), number);
            output.Advance(sizeof(long));
        }
    }

    /// <returns>The length of the written record.</returns>
    private int WriteRecord(IBufferWriter<byte> output, RecordAddress address, uint flags)
    {
        if (NamesFiles && RecordPages.PlaceOf(address) is { } place)
        {
            ReadOnlySpan<byte> head = _store.Read(address).BeforeValue;
            WriteWords(output, (uint)head.Length | flags | PlaceFlag, RecordPages.SubOf(address));
            output.Write(head);
            WriteWords(output, (uint)place.File, (uint)place.Offset, (uint)place.Length, place.Crc);
            return head.Length;
        }

        int length = _store.LengthOf(address);
        Check.That(!NamesFiles || length < PlaceFlag);
        WriteWords(output, (uint)length | flags, RecordPages.SubOf(address));
        _store.CopyTo(address, output.GetSpan(length));
        output.Advance(length);
        return length;
    }

    private void WriteHeader(IBufferWriter<byte> output)
    {
        ReadOnlySpan<byte> magic = NamesFiles ? MagicWithFiles : Magic;
        WriteHeader(output, magic, Revision, _compactRevision, [.. _leases.Select(static l => (l.Id, l.Ttl))]);
        if (_files is not null)
        {
            WriteNumbers(output, [_recordBytes, _files.Length, .. _files.Select(static file => (long)file.Number)]);
        }
    }

    private void WriteBase(IBufferWriter<byte> output, int budget)
    {
        KeyIndex index = _store.Index;
        KeyCursor cursor = index.LowerBound(_lastKey);
        for (KeyEntry* entry = index.At(cursor); entry != null; entry = index.At(cursor))
        {
            if (budget <= 0)
            {
                _lastKey = KeyIndex.Key(entry).ToArray();
                return;
            }

            int at = KeyEntry.IndexAt(entry, _compactRevision - 1);
            if (at >= 0 && !entry->Items[at].Address.IsTombstone)
            {
                budget -= WriteRecord(output, entry->Items[at].Address, BaseFlag);
            }

            budget -= 16;
            index.Next(ref cursor);
        }

        _stage = Stage.Changes;
    }

    private void WriteChanges(IBufferWriter<byte> output, int budget)
    {
        for (; _position < _endPosition; _position++)
        {
            if (budget <= 0)
            {
                return;
            }

            RecordAddress address = _store.Log[_position].Address;
            budget -= WriteRecord(output, address, address.IsTombstone ? TombstoneFlag : 0);
        }

        WriteWords(output, 0);
        _stage = Stage.Done;
    }
}

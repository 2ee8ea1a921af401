using System.Buffers;
using System.Buffers.Binary;
using Kapell.Base;

namespace Kapell.Mvcc;

/// <summary>
/// Serializes the store at one revision incrementally, while writes continue. Format: a header with revisions and leases; then, in key
/// order, each key's newest record below the compacted revision; then every change since, in order; then a zero length. A record is its
/// length (4 bytes, including two flags), its sub-revision (4) and its bytes. Call <see cref="WriteNext"/> as a reader of the store and
/// <see cref="End"/> as its writer.
/// </summary>
public sealed unsafe class CheckpointSource
{
    internal const uint TombstoneFlag = 0x8000_0000;
    internal const uint BaseFlag = 0x4000_0000;
    internal static ReadOnlySpan<byte> Magic => "KMVCC\0\0\u0002"u8;

    private readonly MvccStore _store;
    private readonly long _compactRevision;
    private readonly IReadOnlyList<LeaseInfo> _leases;
    private readonly long _endPosition;
    private long _position;
    private byte[] _lastKey = [];
    private Stage _stage = Stage.Header;

    internal CheckpointSource(MvccStore store)
    {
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

    private void WriteRecord(IBufferWriter<byte> output, RecordAddress address, uint flags)
    {
        int length = _store.LengthOf(address);
        Span<byte> into = output.GetSpan(length + 8);
        BinaryPrimitives.WriteUInt32LittleEndian(into, (uint)length | flags);
        BinaryPrimitives.WriteUInt32LittleEndian(into[4..], RecordPages.SubOf(address));
        _store.CopyTo(address, into[8..]);
        output.Advance(length + 8);
    }

    private void WriteHeader(IBufferWriter<byte> output)
    {
        int size = Magic.Length + 24 + (_leases.Count * 16);
        Span<byte> into = output.GetSpan(size);
        Magic.CopyTo(into);
        Span<byte> rest = into[Magic.Length..];
        BinaryPrimitives.WriteInt64LittleEndian(rest, Revision);
        BinaryPrimitives.WriteInt64LittleEndian(rest[8..], _compactRevision);
        BinaryPrimitives.WriteInt64LittleEndian(rest[16..], _leases.Count);
        for (int i = 0; i < _leases.Count; i++)
        {
            BinaryPrimitives.WriteInt64LittleEndian(rest[(24 + (i * 16))..], _leases[i].Id);
            BinaryPrimitives.WriteInt64LittleEndian(rest[(32 + (i * 16))..], _leases[i].Ttl);
        }

        output.Advance(size);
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
                WriteRecord(output, entry->Items[at].Address, BaseFlag);
                budget -= _store.LengthOf(entry->Items[at].Address);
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
            WriteRecord(output, address, address.IsTombstone ? TombstoneFlag : 0);
            budget -= _store.LengthOf(address);
        }

        BinaryPrimitives.WriteUInt32LittleEndian(output.GetSpan(4), 0);
        output.Advance(4);
        _stage = Stage.Done;
    }
}
